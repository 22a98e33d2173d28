"""Makes the servers of a real zone without supervisors differ, and checks their repair."""

import contextlib
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from tests.e2e.conftest import wait_whole
from tests.e2e.lab import LEADER, Lab
from tests.e2e.renames import Renames
from tests.e2e.running import Outcome, run, wait_until
from tests.e2e.unattended import list_differences, wait_for_none
from tests.faults.diverged import find_marked
from tests.faults.faults import partition
from tests.real.administrator import FAILED, REFUSED
from tests.real.unattended.site import find_longest_pauses

from onebaton.core.errors import OnebatonError
from onebaton.core.model.secret import Secret
from onebaton.machines.oned.api import OneZone
from onebaton.supervisor.xmlrpc_requests import Long

PARTITION_S, MAX_PARTITIONS = 16.0, 6
FIRST_WRITES = 8
#: Enough for all partitions of a file, so that no lost write is hidden by a later one.
ROWS = 2500
#: As ``onedb fsck`` does it on one server.
EDIT = "UPDATE cluster_pool SET body = REPLACE(body, '</TEMPLATE>', '<EDIT>1</EDIT></TEMPLATE>')"
HAS_EDIT = "SELECT COUNT(*) FROM cluster_pool WHERE body LIKE '%<EDIT>%'"


@dataclass(frozen=True)
class DivergingZone:
    lab: Lab
    generation: str
    renames: Renames

    @property
    def servers(self) -> list[str]:
        return [one for one in self.lab.addresses(self.generation) if one in self.lab.running()]

    def onebaton(self, *words: str, status: int = 0) -> Outcome:
        outcome = run(self.lab.command(*words), timeout_s=1800)
        outcome.show(" ".join(words))
        assert outcome.status == status
        return outcome

    def query(self, address: str, statement: str) -> str:
        return self.lab.sh(address, f'mariadb -N opennebula -e "{statement}"').strip()

    def list_lacking(self) -> list[str]:
        return [address for address in self.servers if self.renames.find_lost(address)]

    def diverge(self, count: int) -> list[str]:
        """Cut the leader off, until so many servers lack acknowledged writes. Returns these."""
        for _ in range(MAX_PARTITIONS):
            if len(lacking := self.list_lacking()) >= count:
                return lacking
            leader = self.lab.leader()
            followers = [address for address in self.servers if address != leader]
            with self.renames.writing():
                time.sleep(1)
                with partition(self.lab, leader, *followers), ThreadPoolExecutor(1) as pool:
                    first_writes = pool.submit(self._write_first, followers)
                    self._hold_back([one for one in followers if one in lacking][:1])
                    self._send_heartbeat(first_writes.result(), leader)
                wait_whole(self.lab, self.generation)
            self.wait_until_settled()
        raise AssertionError(f"only {lacking} lack a write")

    def _write_first(self, servers: Sequence[str]) -> str:
        """Wait for the new leader, and write before its monitoring does. Returns its address."""
        until = time.monotonic() + PARTITION_S
        while time.monotonic() < until:
            for address in servers:
                if (self.lab.raft(address) or {}).get("STATE") == LEADER:
                    for _ in range(FIRST_WRITES):
                        self.renames.write_to(address)
                    return address
            time.sleep(0.05)
        raise AssertionError("no other server was elected")

    def _send_heartbeat(self, leader: str, deposed: str) -> None:
        """Decide a race: the deposed leader skips records if a heartbeat comes before them."""
        said, nothing = self.lab.raft(leader), Long(0)
        sender = said["SERVER_ID"], Long(said["COMMIT"]), said["TERM"]
        record = nothing, 0, nothing, 0, nothing, ""
        self.lab.call(self.lab.endpoint(deposed), "one.zone.replicate", *sender, *record)

    def _hold_back(self, servers: Sequence[str]) -> None:
        """Heartbeats keep these from standing for election, so that a complete server wins."""
        api, until = OneZone(Secret(self.lab.session)), time.monotonic() + PARTITION_S
        terms = {address: self.lab.raft(address)["TERM"] for address in servers}
        while time.monotonic() < until:
            for address, term in terms.items():
                with contextlib.suppress(OnebatonError):
                    api.heartbeat(self.lab.endpoint(address), term)
            time.sleep(0.5)

    def wait_until_settled(self) -> None:
        """The Raft hooks have ended, and clients reach the leader."""

        def is_settled() -> bool:
            hooks = (self.lab.sh(a, "pgrep -f 'raft/vip[.]sh' || true") for a in self.servers)
            holders = [address for address in self.servers if self.lab.held_by(address)]
            return not any(hooks) and holders == [self.lab.leader()]

        wait_until("one holder of the virtual IP", is_settled, interval_s=1)
        self.lab.sh(self.lab.leader(), f"arping -c 1 -U -I eth0 {self.lab.vips[0]}")

    def recover(self, *, status: int = 0) -> None:
        """One run under writes leaves every write on every server, without an election."""
        terms = [self.lab.raft(address)["TERM"] for address in self.servers]
        with self.renames.writing():
            self.onebaton("recover", "--yes", status=status)
        pause_s = find_longest_pauses(API=self.renames.times)["API"]
        print(f"longest pause of the writes: {pause_s:.1f} s")  # noqa: T201 - for a human to judge
        assert [self.lab.raft(address)["TERM"] for address in self.servers] == terms
        self.require_equal()

    def require_equal(self) -> None:
        wait_for_none(lambda: list_differences(self.lab, self.servers, self.renames), 20)

    def require_named(self, lacking: Sequence[str]) -> None:
        """``doctor`` names exactly these servers, and ``status`` calls none of them healthy."""
        out = " ".join(self.onebaton("doctor", status=REFUSED).out.split())
        names = {address: self.lab.name_of(address) for address in self.servers}
        named = [address for address in names if f"data of {names[address]} diverged" in out]
        assert (named, "onebaton recover" in out) == ([*lacking], True)
        healthy = {
            row["name"] for row in self.lab.status()["members"] if row["health"] == "healthy"
        }
        assert healthy.isdisjoint(names[address] for address in lacking)

    def check_partitions(self) -> None:
        self.require_named(self.diverge(2))
        self.require_named(self.diverge(3))
        self.recover()
        assert not find_marked(self.lab)

    def check_edit(self) -> None:
        self.query(self.lab.leader(), EDIT)
        assert "cluster_pool:0" in self.onebaton("doctor", status=REFUSED).out
        assert "cluster_pool:0" in self.onebaton("verify", status=FAILED).err
        assert "TEMPLATE/EDIT" in self.onebaton("recover", status=FAILED).err
        self.recover()
        assert {self.query(address, HAS_EDIT) for address in self.servers} == {"1"}

    def check_lost_machine(self, lose: Callable[[str], None]) -> str:
        """A complete follower is lost beside one that lacks a write. Returns its address."""
        self.diverge(1)
        lost = next(a for a in self.servers if a not in (self.lab.leader(), *self.list_lacking()))
        lose(lost)
        self.recover(status=FAILED)  # the lost one cannot be compared
        return lost
