"""Causes faults under writes, checks the zone, and notes the pauses in ``faults.log``."""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace

from tests.e2e.renames import Renames
from tests.e2e.unattended import require_survival
from tests.faults import outages
from tests.raft.faults import Fault
from tests.raft.schedules import Schedule, play
from tests.raft.supervisor import ModelSupervisor
from tests.real.lab import LOGS
from tests.real.unattended.site import UnattendedLab, asking_services, find_longest_pauses

#: All servers and services are back so soon after the end of a fault.
BACK_S = 120.0
ROWS = 2000
#: A real fault can begin this much later than planned, and so end or overlap another one later.
LATE_S = 1.5
TIMINGS = 40


class Rounds:
    def __init__(self, lab: UnattendedLab, logs: str) -> None:
        self.lab, self.renames, self._file = lab, Renames(lab, ROWS), LOGS / logs / "faults.log"
        self.has_grpc = "ENDPOINT_GRPC" in lab.call(lab.vip, "one.zone.info", lab.zone_id, False)
        self._pauses: dict[tuple[str, str], list[float]] = defaultdict(list)

    def list_servers(self) -> list[str]:
        """The leader, and then the others in the order of the model."""
        servers = self.lab.running()
        first = servers.index(self.lab.leader())
        return servers[first:] + servers[:first]

    def survive(self, name: str, fault: Callable[[], None]) -> bool:
        """Every server has every write afterwards. Returns whether the leader was kept."""
        lab, leader = self.lab, self.lab.leader()
        term = lab.raft(leader)["TERM"]
        self.note(f"{name}; {leader} leads")
        with asking_services(lab) as answers:
            back_s = require_survival(lab, self.renames, fault, within_s=BACK_S)
        is_kept = (lab.leader(), lab.raft(leader)["TERM"]) == (leader, term)
        figures = find_longest_pauses(API=self.renames.times, **answers) | {"all back": back_s}
        group = "same leader" if is_kept else "new leader"
        self.note(
            f"  {group}: " + ", ".join(f"{name} {one:.1f} s" for name, one in figures.items())
        )
        for service, seconds in figures.items():
            self._pauses[group, service].append(seconds)
        return is_kept

    def survive_as_modelled(self, faults: Sequence[Fault]) -> bool:
        """The leader is also kept, if the model keeps it in every timing."""
        servers = self.list_servers()
        is_kept = self.survive(
            "; ".join(map(str, faults)), lambda: outages.cause(self.lab, servers, faults)
        )
        if not is_kept:
            longer = [one._replace(seconds=one.seconds and one.seconds + LATE_S) for one in faults]
            schedule = Schedule(
                self.lab.running().index(servers[0]), len(servers), self.has_grpc, 0.1, [*faults]
            )
            variants = (schedule, replace(schedule, faults=longer))
            plays = (
                play(one, ModelSupervisor, timing, to_the_end=False)
                for timing in range(TIMINGS)
                for one in variants
            )
            assert not all(one.zone.has_kept_leader for one in plays), "the model keeps the leader"
        return is_kept

    def note(self, text: str) -> None:
        self._file.parent.mkdir(parents=True, exist_ok=True)
        with self._file.open("a") as log:
            log.write(f"{time.strftime('%T')} {text}\n")

    def finish(self) -> None:
        for (group, service), seconds in sorted(self._pauses.items()):
            ordered = sorted(seconds)
            self.note(
                f"{group} ({len(ordered)} rounds), {service}: "
                f"median {statistics.median(ordered):.1f} s, "
                f"90 % {ordered[len(ordered) * 9 // 10]:.1f} s, longest {ordered[-1]:.1f} s"
            )
        # It clears the marks of records that were received twice, and fails on any other.
        self.lab.onebaton("verify")
        assert {row["health"] for row in self.lab.status()["members"]} == {"healthy"}
