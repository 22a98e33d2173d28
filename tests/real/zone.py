"""The zone under test: runs an operation under writes, and checks what must hold afterwards."""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from tests.e2e.conftest import wait_whole
from tests.e2e.running import wait_until
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud
from tests.real.estate import HAND_BUILT, Estate
from tests.real.figures import Figures
from tests.real.leaders import Leadership, LeaderWatch
from tests.real.writers import DOCUMENT_TYPE, Write, Writers

#: So many writes are acknowledged before an operation begins, and again after it has ended.
MARGIN_WRITES = 40
TIMEOUT_S = 600.0


@dataclass
class Zone:
    """The state that the ordered tests share.

    :ivar writes: all acknowledged writes of the run that the zone must have.
    :ivar leaderships: those of the latest operation, the earliest first.
    :ivar last_on_old_schema: the last leadership before the cut-over.
    """

    estate: Estate
    cloud: Cloud | None
    figures: list[Figures]
    writes: list[Write] = field(default_factory=list)
    leaderships: list[Leadership] = field(default_factory=list)
    last_on_old_schema: Leadership | None = None

    @contextlib.contextmanager
    def under_writes(
        self, operation: str, *, is_down: bool = False, vip_hz: float | None = None
    ) -> Iterator[None]:
        """Write, and watch the leaders, from before the block until after it.

        :param is_down: the zone does not serve when the block begins.
        :param vip_hz: fewer writes through the virtual IP, and as much fewer around the block.
        """
        margin = MARGIN_WRITES * (vip_hz / self.estate.write_rates_hz[0] if vip_hz else 1)
        with LeaderWatch(self.estate) as watch, Writers(self.estate, vip_hz) as writers:
            if not is_down:
                _wait_for_writes(writers, margin, f"before the {operation}")
            began = time.monotonic()
            yield
            duration_s = time.monotonic() - began
            _wait_for_writes(writers, margin, f"after the {operation}")
        self.writes += writers.history
        self.leaderships = watch.leaderships()
        start_times = self.estate.start_times(since=began)
        self.figures.append(Figures.measure(operation, duration_s, writers, start_times))

    def verify(self, generation: str, version: str, *, led_by: list[str]) -> None:
        """Check the control plane and the cloud after an operation.

        :param generation: the one that must serve now.
        :param led_by: the generation of each leadership during the operation. One more entry
            means one more election.
        """
        servers = self.estate.addresses(generation)
        wait_whole(self.estate, generation, timeout_s=TIMEOUT_S)
        self._require_servers(servers, version)
        self._require_elections(led_by)
        self.require_writes(servers)
        if self.cloud is not None:
            self.cloud.require_working()
        self._require_same_leader()

    def verify_single(self, *, led_by: list[str]) -> None:
        """As :meth:`verify`, if the hand-built front-end without Raft must serve."""
        estate = self.estate
        servers = estate.addresses(HAND_BUILT)[:1]
        assert [address for address in estate.running() if estate.raft(address)] == servers
        assert estate.vip_holders() == ([] if estate.own_address else servers)
        self._require_elections(led_by)
        self.require_writes(servers)
        if self.cloud is not None:
            self.cloud.require_working()

    def roll_back_to_single(self, administrator: Administrator) -> None:
        """Roll a cut-over of the hand-built front-end back under writes, and check the result."""
        with self.under_writes("rollback to the single front-end"):
            administrator.onebaton("rollback", "--yes")
        self.verify_single(led_by=["a", HAND_BUILT])

    def forget_rolled_back_writes(self) -> None:
        """A federation's rollback discards the writes of the new generation, and no others."""
        left, returned = self.last_on_old_schema.last_seen, self.leaderships[-1].first_seen
        self.writes = [w for w in self.writes if w.acknowledged < left or w.sent > returned]

    def _require_servers(self, servers: list[str], version: str) -> None:
        estate = self.estate
        assert sorted(estate.servers().values()) == sorted(map(estate.endpoint, servers))
        assert [address for address in estate.running() if estate.raft(address)] == servers
        for address in servers:
            # A follower forwards this call, so it must know its leader.
            assert estate.call(estate.endpoint(address), "one.system.version") == version
            installed = "dpkg-query -Wf '${source:Upstream-Version}' opennebula"
            assert estate.sh(address, installed) == version

    def _require_elections(self, led_by: list[str]) -> None:
        assert len(self.leaderships) == len(led_by), f"leaders: {self.leaderships}"
        for leadership, generation in zip(self.leaderships, led_by, strict=True):
            assert leadership.address in self.estate.addresses(generation), leadership

    def require_writes(self, servers: list[str]) -> None:
        """Each of these servers has every acknowledged write."""
        for address in servers:
            stored = self.estate.documents(self.estate.endpoint(address), DOCUMENT_TYPE)
            lost = [write for write in self.writes if stored.get(write.id) != write.name]
            assert not lost, f"{address} lacks {len(lost)} of {len(self.writes)}: {lost[:5]}"

    def _require_same_leader(self) -> None:
        """The operation's last leader still leads, in the same term, and alone has the address."""
        estate, last = self.estate, self.leaderships[-1]
        assert estate.leader() == last.address
        assert estate.raft(last.address)["TERM"] == last.term
        assert estate.vip_holders() == [last.address]


def _wait_for_writes(writers: Writers, count: float, moment: str) -> None:
    enough = writers.vip_writes + count
    wait_until(f"writes {moment}", lambda: writers.vip_writes >= enough, timeout_s=TIMEOUT_S)
