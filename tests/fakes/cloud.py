"""The port ``Cloud`` in memory."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from xml.etree import ElementTree

from onebaton.checks.cloud.baseline import Baseline
from onebaton.checks.cloud.guard import Findings, Generations
from onebaton.checks.cloud.removed import Origins
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import CloudSurvey
from onebaton.core.model.world import Member, World
from onebaton.core.series.faults import Pool
from onebaton.upgrade.rollout.steps.step import StepContext

_TAGS = {
    "host": "HOST",
    "datastore": "DATASTORE",
    "network": "VNET",
    "image": "IMAGE",
    "VM template": "VMTEMPLATE",
    "VM": "VM",
    "user": "USER",
    "group": "GROUP",
    "service": "DOCUMENT",
}


@dataclass
class FakeCloud:
    """A cloud in which nothing is checked, unless a test says what is found.

    :ivar before: what a comparison of new nodes finds.
    :ivar after: what a verification finds.
    :ivar on_old: what a check of the old servers finds, or raises.
    :ivar lacking: what a rehearsal's node lacks.
    :ivar compared: names of the nodes of each comparison.
    :ivar verified: the baseline of each verification, and whether it was strict.
    :ivar meanwhile: is given the world of each call.
    :ivar found: what a survey finds or raises.
    :ivar surveyed: the leader of each survey, and whether it logged in to hypervisors.
    :ivar objects: XML whose root has the objects of all pools.
    :ivar unreadable: the pools that cannot be read.
    :ivar origins: where the ports of a node come from, by its name.
    :ivar pools_read: each pool that was asked for.
    """

    baseline: Baseline = field(default_factory=Baseline)
    before: Findings = field(default_factory=Findings)
    after: Findings = field(default_factory=Findings)
    compared: list[tuple[str, ...]] = field(default_factory=list)
    verified: list[tuple[Baseline, bool]] = field(default_factory=list)
    meanwhile: Callable[[World], None] = lambda _world: None
    found: CloudSurvey | OnebatonError | KeyboardInterrupt = field(default_factory=CloudSurvey)
    surveyed: list[tuple[str, bool]] = field(default_factory=list)
    on_old: Callable[[Generations], Findings] = lambda _generations: Findings()
    objects: str = "<CLOUD/>"
    unreadable: tuple[Pool, ...] = ()
    pools_read: list[Pool] = field(default_factory=list)
    lacking: list[Finding] = field(default_factory=list)
    origins: Callable[[str], Origins] = lambda _name: Origins()
    templates: int = 1
    hooks: dict[str, str] = field(default_factory=dict)
    images: dict[str, tuple[str, str]] = field(default_factory=dict)

    def check_old_servers(self, generations: Generations, _clock: object) -> Findings:
        return self.on_old(generations)

    def survey(self, leader: Member, *, log_in: bool) -> CloudSurvey:
        self.surveyed.append((leader.host.name, log_in))
        if not isinstance(self.found, CloudSurvey):
            raise self.found
        return self.found if log_in else replace(self.found, software=())

    def read_pool(self, _leader: Member | None, pool: Pool) -> Iterator[ElementTree.Element]:
        self.pools_read.append(pool)
        if pool in self.unreadable:
            raise UnavailableError("timed out")
        return ElementTree.fromstring(self.objects).iterfind(_TAGS[pool])

    def compare(
        self, _site: StepContext, world: World, nodes: Sequence[SshTarget], gone=()
    ) -> tuple[Baseline, Findings]:
        self.compared.append(tuple(node.name for node in nodes))
        self.meanwhile(world)
        failures = tuple(one for one in self.before.failures if one.id not in gone)
        return self.baseline, replace(self.before, failures=failures)

    def read_origins(self, host: SshTarget, removal) -> Origins:  # noqa: ARG002 - part of the interface
        return self.origins(host.name)

    def count_templates(self, _leader: Member, _name: str) -> int:
        return self.templates

    def list_hooks(self, _leader: SshTarget) -> dict[str, str]:
        return self.hooks

    def locate_images(self, _leader: SshTarget) -> dict[str, tuple[str, str]]:
        return self.images

    def compare_files(self, _ctx, _leader, _node) -> list[Finding]:
        return self.lacking

    def verify(
        self, _site: StepContext, world: World, baseline: Baseline, *, strict: bool
    ) -> Findings:
        self.verified.append((baseline, strict))
        self.meanwhile(world)
        return self.after
