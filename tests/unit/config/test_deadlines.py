"""One factor raises the deadlines of a slow site."""

from pathlib import Path

import pytest
from tests.fakes.cluster_config import cluster_config

from onebaton.core.config.schema import Timeouts
from onebaton.output.review.settings import changed_settings, settings_of
from onebaton.upgrade.cutover.limits import allowed_outage_s

EMULATED = {"kind": "kvm", "hosts": ["qemu:///system"], "emulated": True}


@pytest.mark.parametrize(
    ("sections", "factor"),
    [
        ({}, 1),
        ({"timeout_factor": 3}, 3),
        ({"platform": EMULATED | {"emulated": False}}, 1),
        ({"platform": EMULATED}, 5),
        ({"platform": EMULATED, "timeout_factor": 2}, 5),
        ({"platform": EMULATED, "timeout_factor": 12}, 12),
    ],
)
def test_the_effective_factor(sections, factor):
    assert cluster_config(**sections).deadline_factor == factor


def test_defaults_are_raised_and_changed_values_stay():
    """`init --full` and clones write the defaults into the file."""
    written = {"boot_s": 90, "stop_s": Timeouts().stop_s}
    config = cluster_config(timeout_factor=4, rollout={"timeouts": written})
    assert (config.timeouts.boot_s, config.timeouts.stop_s) == (90, 4 * Timeouts().stop_s)
    assert config.timeouts.start_s == 4 * Timeouts().start_s


def test_the_downtime_limit_is_never_above_the_setting():
    assert allowed_outage_s(900, "stand-by", 5) == 300
    assert allowed_outage_s(100, "stand-by", 5) == 100
    assert allowed_outage_s(900, "offline", 5) == 900


def test_a_plan_of_an_earlier_release_stays_valid_on_emulated_nodes():
    now = settings_of(cluster_config(platform=EMULATED), Path("/"))
    earlier = settings_of(cluster_config(), Path("/")) | {
        key: value for key, value in now.items() if key.startswith("platform.")
    }
    earlier = {key: earlier[key] for key in now if key != "timeout_factor"}
    assert changed_settings(earlier, now) == ()
