"""The pages of a node that has made one observation."""

import time

from prometheus_client.parser import text_string_to_metric_families
from tests.unit.supervisor.observations import OWN

from onebaton.supervisor.certificates import Certificates
from onebaton.supervisor.model import Observation
from onebaton.supervisor.monitoring import make_pages
from onebaton.supervisor.overview import Overview
from onebaton.supervisor.settings import Settings


class _Frozen(Overview):
    """Its observation does not age on a slow machine."""

    age_s = 0.0

    def read(self, _now: float) -> tuple[float, Observation | None]:
        return super().read(self.last[0] + self.age_s)


def make_node(seen: Observation, counted: Overview | None = None, age_s: float = 0.0):
    overview, served = _Frozen(**vars(counted or Overview())), Certificates("")
    overview.note(seen, time.monotonic())
    overview.age_s, served.expiries = age_s, {"443": 2e9}
    return make_pages(Settings(OWN, image="7.4.0-9f3a", version="7.4.0"), overview, served)


def read_samples(pages) -> dict[str, float]:
    """By the name without its prefix, followed by the values of the labels."""
    families = text_string_to_metric_families(pages["/metrics"]().content.decode())
    return {
        " ".join([sample.name.removeprefix("onebaton_"), *sample.labels.values()]): sample.value
        for family in families
        for sample in family.samples
    }
