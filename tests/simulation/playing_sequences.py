"""Random sequences of the commands that change a zone, among users' disks and an operator's edits.

A command may be killed or interrupted, its listings and copies may fail, and the leader's machine
may be lost at any point. A VM boots what it last wrote, or does not boot. Each last version of a
disk and each edit must exist on some machine at every moment, unless the operator has named it.
After a command's success, the leader must have the last version of every disk.
"""

import itertools
import random
from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import replace

from tests.fakes.danger import DiedError, insist
from tests.fakes.desired import SCHEMA, desired, image
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.cutover import METHODS, NEXT_SCHEMA, goal_of, zone
from tests.fakes.simulated.disks import owner_of
from tests.fakes.simulated.machines import FakeMachine
from tests.fakes.simulated.stages import Staging
from tests.fakes.simulated.tool import Tool
from tests.simulation.disk_users import DiskUsers, list_names, name_version

from onebaton.core.errors import DeadlineError, OnebatonError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.facts import ConfigChange
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.node import SshTarget
from onebaton.zone.localfiles.notes import FileNotes

COMMANDS = 8
FAULTS = ("kill", "kill", "interrupt", "failing calls", "lost copies", "lost leader", "lost leader")

Command = Callable[[Tool], object]


class StuckError(Exception):
    """After the loss of a machine, the zone needs a repair that this operator does not know."""


class Sequence:
    """``done`` counts what has run, and what has happened."""

    def __init__(self, seed: int, tell: Callable[[str], None]) -> None:
        self.random, self.tell = random.Random(seed), tell
        self.goal = goal_of()
        self.cluster = zone(self.goal, own=seed % 3 > 0, leader=seed % 2)
        self.cluster.write_every, self.cluster.swaps = 20, True
        self.cluster.disks.before_call = self._before_call
        self.edits: set[ConfigChange] = set()
        self.done = Counter[str]()
        self.users = DiskUsers(self.cluster, self.random, tell, self.done)
        self._serial = itertools.count(1)
        #: What has happened to the running command, and the machine that is switched off.
        self._fault, self._lost = "", ""

    def play(self) -> Counter[str]:
        try:
            for _ in range(COMMANDS):
                self._let_users_work()
                self._edit()
                self.random.choice(self._list_possible())()
        except StuckError:
            self.done["ended early"] += 1
        return self.done

    @property
    def _leader(self) -> FakeMachine | None:
        oned = self.cluster.reached_by_clients()
        return self.cluster.machines[oned.machine] if oned is not None else None

    @property
    def _servers(self) -> list[str]:
        return sorted(server.name for server in self.cluster.servers.values())

    @property
    def _nodes(self) -> set[str]:
        return {node.spec.name for node in self.cluster.platform.nodes()}

    def _let_users_work(self) -> None:
        for _ in range(self.random.randrange(1, 6)):
            self.users.work()

    def _edit(self) -> None:
        edit = ConfigChange("/etc/one/oned.conf", f"SETTING_{next(self._serial)}")
        self.edits.add(edit)
        for name in self.random.sample(self._servers, self.random.choice((1, 3))):
            machine = self.cluster.machines[name]
            machine.changes += (edit,)
            machine.edits += (edit,)

    def _require_nothing_lost(self, when: str) -> None:
        self.users.require_nothing_lost(when)
        lost = self.edits.difference(*map(_list_edits, self.cluster.machines.values()))
        insist(not lost, f"{when}: no machine has {lost}")

    def _require_all_in_place(self, name: str) -> None:
        """The leader has every disk, and onebaton knows each version that a VM has bypassed."""
        users = self.users
        insist(not users.list_lacking(), f"after {name}, the leader lacks {users.list_lacking()}")
        listed = {one.id for one in FileNotes(self.cluster.store).load_set_aside()}
        for contents in users.bypassed & users.precious.keys() if not self._lost else ():
            names = list_names(users.precious[contents], contents)
            insist(bool(names & listed), f"after {name}, {contents} is not listed as set aside")

    # One command, with its fault and the operator's answer

    def _run(self, name: str, command: Command, until: str | None = None) -> None:
        error = self._attempt(name, command, until, fault=self.random.choice(FAULTS))
        if error and not self._fault:
            raise error
        if was_lost := bool(self._lost):
            self._answer_loss()
        # A rollback that has ended has only its recovery left.
        if name.startswith("rollback") and self.cluster.cutover_note.load() is None:
            command = Tool.recover
        if error:
            self._let_users_work()
            error = self._attempt(name, command, until)
        if error and (was_lost or "was rolled back" in str(error)):
            error = self._attempt(name, command, until)
        if was_lost and (error or self._attempt("recover", Tool.recover)):
            raise StuckError
        if error:
            raise error
        self.cluster.guarded = True
        self.done[name] += 1
        self._require_all_in_place(name)

    def _attempt(
        self,
        name: str,
        command: Command,
        until: str | None = None,
        *,
        fault: str = "",
        losses: Collection[str] = (),
    ) -> BaseException | None:
        """Run it once while users work; returns what it has failed with."""
        falls_at, points = self.random.randrange(self.random.choice((30, 200))), itertools.count()

        def meanwhile(point: str) -> None:
            self.tell(f"    {point}")
            self._require_nothing_lost(f"{name}, {point}")
            if next(points) == falls_at and fault:
                self._let_fall(fault)
            if self.random.random() < 0.05:
                self.users.work()

        self.tell(name)
        self._fault, self.cluster.at_point = "", meanwhile
        accepted = AcceptedLosses.parse([*self.goal.cut.accepted.words, *losses])
        goal = replace(self.goal, cut=replace(self.goal.cut, accepted=accepted))
        ending = None
        try:
            command(Tool(self.cluster, goal, staging=Staging(store=None, until=until)))
        except (OnebatonError, DiedError, KeyboardInterrupt) as error:
            self.tell(f"  ended with {error!r} {getattr(error, 'details', '')}")
            ending = error
        self.cluster.at_point, self.cluster.disks.loses_copies = nobody_looks, False
        self.cluster.clock.sleep(2.0)
        self._require_nothing_lost(name)
        return ending

    def _let_fall(self, fault: str) -> None:
        if fault == "lost leader" and self.cluster.leader is None:
            return
        self.tell(f"  {fault}")
        self._fault = fault
        self.done[fault] += 1
        if fault == "kill":
            raise DiedError
        if fault == "interrupt":
            raise KeyboardInterrupt
        if fault == "lost leader":
            self._switch_off_leader()
        self.cluster.disks.loses_copies = fault == "lost copies"

    def _before_call(self, call: str, machine: str) -> None:
        if self.random.random() < 0.02:
            self.users.work()
        if self._fault == "failing calls" and self.random.random() < 0.15:
            self.tell(f"    {call} fails on {machine}")
            raise DeadlineError(f"{call} on {machine} timed out")

    def _switch_off_leader(self) -> None:
        cluster = self.cluster
        cluster.guarded, self._lost = False, cluster.leader.machine
        machine = cluster.machines[self._lost]
        cluster.ended(SshTarget(self._lost, ""), cut_off=True)
        machine.active = machine.holds_vip = machine.reachable = False
        if self._lost in self._nodes:
            cluster.platform.stop(self._lost)
        # An edit that was made or saved on this machine alone is lost with it.
        others = (one for one in cluster.machines.values() if one is not machine)
        self.edits &= set().union(*({*one.edits, *one.saved, *one.passed_on} for one in others))

    def _answer_loss(self) -> None:
        """Run ``recover`` or not, then replace the machine or bring it back."""
        cluster, name = self.cluster, self._lost
        lost = cluster.machines.get(name)
        cluster.clock.sleep(40.0)
        self._let_users_work()
        if self.random.random() < 0.7 and not self._attempt("recover", Tool.recover):
            self._require_all_in_place("recover")
        self._let_users_work()
        if name in self._nodes and self.random.random() < 0.5:
            self._replace_lost(name)
        if lost is not None and not lost.reachable and cluster.machines.get(name) is lost:
            self._switch_on(name)
        self._lost = ""
        self._let_users_work()
        # It was elected before it had applied a server's deletion (docs/promises.md).
        if cluster.leader is not None and cluster.leader.servers.keys() - cluster.servers.keys():
            raise StuckError

    def _switch_on(self, name: str) -> None:
        cluster, machine = self.cluster, self.cluster.machines[name]
        self.tell(f"{name} returns")
        self.done["return"] += 1
        machine.reachable = True
        if name in self._nodes:
            cluster.platform.switch_on(name)
        cluster.disks.boot(name)
        if not machine.masked:
            cluster.bring_back(name)
        cluster.clock.sleep(40.0)

    def _replace_lost(self, name: str) -> None:
        """Accept the losses that the refusal names. Then go on with older copies, or without."""

        def command(tool: Tool) -> None:
            tool.replace(name)

        error = self._attempt("replace", command)
        if losses := getattr(error, "losses", ()):
            self.users.give_up(losses, name)
            error = self._attempt("replace", command, losses=losses)
        if error:
            return
        self.done["replacement of a lost leader"] += 1
        for disk in self.users.list_lacking():
            insist(owner_of(disk).id in losses, f"{disk} is missing, and was not named")
            self._choose_older(disk, losses)

    def _choose_older(self, disk: str, losses: Collection[str]) -> None:
        machines = (one for name, one in self.cluster.machines.items() if name in self._servers)
        older = [text for m in machines for (_, name), text in m.hidden.items() if name == disk]
        if not older:
            self.users.delete(disk)
            return
        self.done["older copy"] += 1
        self.users.last[disk], self.users.precious[older[0]] = older[0], disk
        self.users.bypassed.discard(older[0])
        version = name_version(disk, older[0])
        if error := self._attempt("recover", lambda tool: tool.recover(version), losses=losses):
            raise error

    # The commands

    def _list_possible(self) -> list[Callable[[], None]]:
        # That of a `park` or `replace` whose leader was lost; a rollout would ask for it.
        if self.cluster.store.read("switchover.json") is not None:
            return [self._switch_over]
        record, nodes = self.cluster.cutover_note.load(), self._nodes
        if record is not None and record.state is CutoverState.SERVED:
            upgrades = [self._roll_back, self._roll_back, self._finalize]
        elif nodes - {*self._servers}:
            return [self._abort, self._cut_over, self._fail_over]
        else:
            upgrades = [self._roll] + [self._cut_over] * 3 * (self._leader.requires == SCHEMA)
        repairs = [self._switch_over, self._park, self._replace] if nodes else []
        return [*upgrades, *repairs, self._fail_over, self._lose_leader]

    def _roll(self) -> None:
        schema = self._leader.requires
        patch = image(
            f"{'7.4' if schema == NEXT_SCHEMA else '6.10'}.{5 + next(self._serial)}", schema=schema
        )
        self.cluster.take_in(patch)
        strategies = ["surge", "one-by-one"] + ["swap"] * bool(self.cluster.platform.nodes())
        self.goal = replace(desired(3, self.random.choice(strategies)), image=patch)
        if self.goal.strategy == "surge" and self.random.random() < 0.5:
            old = self._servers
            self._run("paused roll", Tool.roll, until="joined")
            self._edit()
            # If a new server has taken over from a lost leader, there is no way back.
            if self.cluster.leader.machine in old:
                self._abort()
                return
        self._run("roll", Tool.roll)

    def _cut_over(self) -> None:
        self.goal = goal_of(self.random.choice(METHODS))
        self._run("cut-over", Tool.roll)

    def _roll_back(self) -> None:
        if self.random.random() < 0.25:
            self.users.discards_writes = True
            self._run("rollback --discard-writes", self._discard_writes)
            self.users.discards_writes = False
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
        self.users.work()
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
        self._let_users_work()
        self._run("recover", Tool.recover)

    def _lose_leader(self) -> None:
        self._let_fall("lost leader")
        self._answer_loss()
        self._run("recover", Tool.recover)


def _list_edits(machine: FakeMachine) -> set[ConfigChange]:
    return {*machine.changes, *machine.saved, *machine.passed_on}


def play_sequence(seed: int, tell: Callable[[str], None] = nobody_looks) -> Counter[str]:
    return Sequence(seed, tell).play()
