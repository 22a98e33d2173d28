"""Random sequences of the commands that change a zone, among users' disks and an operator's edits.

At every change that a command makes, each disk and each edit must exist on some machine. After each
command, the leader must have the newest version of every disk.
"""

import itertools
import random
from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from tests.fakes.danger import DiedError, insist
from tests.fakes.desired import SCHEMA, desired, image
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.cutover import METHODS, NEXT_SCHEMA, goal_of, zone
from tests.fakes.simulated.machines import FakeMachine
from tests.fakes.simulated.stages import Staging
from tests.fakes.simulated.tool import Tool

from onebaton.errors import StepFailedError
from onebaton.model.cutover import CutoverState
from onebaton.model.facts import ConfigChange

COMMANDS = 8


class Sequence:
    """``disks`` has the newest contents of each undeployed VM; ``done`` counts what has run."""

    def __init__(self, seed: int, tell: Callable[[str], None]) -> None:
        self.random, self.tell = random.Random(seed), tell
        self.goal = goal_of()
        self.cluster = zone(self.goal, own=seed % 3 > 0, leader=seed % 2)
        self.cluster.write_every, self.cluster.swaps = 20, True
        self.disks: dict[str, str] = {}
        self.edits: set[ConfigChange] = set()
        self.done = Counter[str]()
        self._serial = itertools.count(1)

    def play(self) -> Counter[str]:
        for _ in range(COMMANDS):
            for _ in range(self.random.randrange(1, 6)):
                self._use_a_vm()
            self._edit()
            self.random.choice(self._list_possible())()
        return self.done

    @property
    def _leader(self) -> FakeMachine | None:
        oned = self.cluster.reached_by_clients()
        return self.cluster.machines[oned.machine] if oned is not None else None

    @property
    def _servers(self) -> list[str]:
        return sorted(server.name for server in self.cluster.servers.values())

    def _use_a_vm(self) -> None:
        """Undeploy one, resume one, or do both."""
        leader, vm = self._leader, str(self.random.randrange(6))
        # Its disk may not have arrived yet.
        if leader is None or (vm in self.disks and leader.images.get(vm) != self.disks[vm]):
            return
        if vm in self.disks and self.random.random() < 0.4:
            del self.disks[vm], leader.images[vm]
        else:
            self.disks[vm] = leader.images[vm] = f"data {next(self._serial)}"
        self.cluster.disks.undeployed = {*self.disks}
        self.tell(f"  VM {vm} on {self.cluster.reached_by_clients().machine}: {self.disks.get(vm)}")

    def _edit(self) -> None:
        edit = ConfigChange("/etc/one/oned.conf", f"SETTING_{next(self._serial)}")
        self.edits.add(edit)
        for name in self.random.sample(self._servers, self.random.choice((1, 3))):
            machine = self.cluster.machines[name]
            machine.changes += (edit,)
            machine.edits += (edit,)

    def _require_nothing_lost(self, when: str) -> None:
        machines = self.cluster.machines.values()
        lost = {*self.disks.values()}.difference(*(m.images.values() for m in machines))
        insist(not lost, f"{when}: no machine has {lost}")
        lost = self.edits.difference(*({*m.changes, *m.saved, *m.passed_on} for m in machines))
        insist(not lost, f"{when}: no machine has {lost}")

    def _run(self, name: str, command: Callable[[Tool], object], until: str | None = None) -> None:
        """Users work meanwhile. Some runs are killed, and resumed."""
        dies_at, points = self.random.randrange(150), itertools.count()

        def meanwhile(point: str) -> None:
            self.tell(f"    {point}")
            self._require_nothing_lost(f"{name}, {point}")
            if next(points) == dies_at:
                raise DiedError
            if self.random.random() < 0.05:
                self._use_a_vm()

        self.tell(name)
        self.cluster.at_point = meanwhile
        try:
            command(self._make_tool(until))
        except DiedError:
            self.tell("  killed")
            self.done["kill"] += 1
            # A rollback that has ended has only its recovery left.
            if name.startswith("rollback") and self.cluster.cutover_note.load() is None:
                command = Tool.recover
            self._resume(command, until)
        self.cluster.at_point = nobody_looks
        self.cluster.clock.sleep(2.0)
        self.done[name] += 1
        self._require_nothing_lost(name)
        found = {vm: self._leader.images.get(vm) for vm in self.disks}
        insist(found == self.disks, f"after {name}, the leader has {found}, not {self.disks}")

    def _resume(self, command: Callable[[Tool], object], until: str | None) -> None:
        try:
            command(self._make_tool(until))
        except StepFailedError as error:
            if "was rolled back" not in error.message:
                raise
            command(self._make_tool(until))

    def _make_tool(self, until: str | None) -> Tool:
        return Tool(self.cluster, self.goal, staging=Staging(store=None, until=until))

    def _list_possible(self) -> list[Callable[[], None]]:
        record = self.cluster.cutover_note.load()
        nodes = {node.spec.name for node in self.cluster.platform.nodes()}
        if record is not None and record.state is CutoverState.SERVED:
            upgrades = [self._roll_back, self._roll_back, self._finalize]
        elif nodes - {*self._servers}:
            return [self._abort, self._cut_over, self._fail_over]
        else:
            upgrades = [self._roll] + [self._cut_over] * 3 * (self._leader.requires == SCHEMA)
        repairs = [self._switch_over, self._park, self._replace] if nodes else []
        return [*upgrades, *repairs, self._fail_over]

    def _roll(self) -> None:
        schema = self._leader.requires
        patch = image(
            f"{'7.4' if schema == NEXT_SCHEMA else '6.10'}.{5 + next(self._serial)}", schema=schema
        )
        self.cluster.take_in(patch)
        strategies = ["surge", "one-by-one"] + ["swap"] * bool(self.cluster.platform.nodes())
        self.goal = replace(desired(3, self.random.choice(strategies)), image=patch)
        if self.goal.strategy == "surge" and self.random.random() < 0.5:
            self._run("paused roll", Tool.roll, until="joined")
            self._edit()
            self._abort()
        else:
            self._run("roll", Tool.roll)

    def _cut_over(self) -> None:
        self.goal = goal_of(self.random.choice(METHODS))
        self._run("cut-over", Tool.roll)

    def _roll_back(self) -> None:
        if self.random.random() < 0.25:
            self._run("rollback --discard-writes", self._discard_writes)
        else:
            self._run("rollback", Tool.rollback)

    def _discard_writes(self, tool: Tool) -> None:
        self.cluster.traffic = False
        self.cluster.clock.sleep(1.0)
        self.cluster.acknowledged.clear()
        tool.rollback(discard=True)
        self.cluster.traffic = True

    def _abort(self) -> None:
        self._run("abort", Tool.abort)

    def _finalize(self) -> None:
        self._run("finalize", Tool.finalize)

    def _switch_over(self) -> None:
        self._run("switchover", Tool.switch_over)

    def _park(self) -> None:
        name = self.random.choice(self._servers)
        self._run("park", lambda tool: tool.park(name))
        self._use_a_vm()
        self._run("unpark", lambda tool: tool.unpark(name))

    def _replace(self) -> None:
        name = self.random.choice(self._servers)
        self._run("replace", lambda tool: tool.replace(name))

    def _fail_over(self) -> None:
        """Without onebaton, so that users work on a leader that lacks the files."""
        cluster, name = self.cluster, self.cluster.leader.machine
        cluster.guarded = False
        cluster.kill(name)
        cluster.clock.sleep(40.0)
        cluster.bring_back(name)
        cluster.clock.sleep(20.0)
        cluster.guarded = True
        if cluster.leader.machine in {node.spec.name for node in cluster.platform.nodes()}:
            stale = [v for v, new in self.disks.items() if self._leader.images.get(v, new) != new]
            insist(not stale, f"after a failover, VMs {stale} would boot an old disk")
        self._use_a_vm()
        self._run("recover", Tool.recover)


def play_sequence(seed: int, tell: Callable[[str], None] = nobody_looks) -> Counter[str]:
    return Sequence(seed, tell).play()
