"""An operator who only follows the printed remedies, in a zone with random troubles.

Servers differ, stop or are lost, and onebaton is killed. The operator wants one command to
succeed. After each refusal, they run the first command that it advises, and try again. That must
end in a healthy zone with every write, and no remedy may cost a complete copy or the quorum.
"""

import random
import re
import shlex
from collections import Counter
from collections.abc import Callable
from functools import partial

from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import TRAFFIC, let_die, nobody_looks
from tests.fakes.simulated.divergence import OBJECTS, edit, lose_write, mark, skip, stop, write
from tests.fakes.simulated.standby import MARK
from tests.fakes.simulated.tool import OLD, Tool

from onebaton.core.errors import OnebatonError
from onebaton.core.model.zone import majority
from onebaton.upgrade.rollout.observed import choose_source

MAX_COMMANDS = 25
_ADVICE = re.compile(r"`onebaton ((?:recover|park|unpark|replace|rollout|abort|switchover)[^`]*)`")
GOALS = ("roll", "cut-over", "rollback", "switchover", "park", "backup", "verify")


class Operator:
    def __init__(self, seed: int, tell: Callable[[str], None]) -> None:
        self.chance, self.tell, self.done = random.Random(seed), tell, Counter[str]()
        self.wish = self.chance.choice(GOALS)
        goals = {"roll": desired(3), "cut-over": cutover.goal_of(), "rollback": cutover.goal_of()}
        self.goal = goals.get(self.wish, desired(3, of=OLD))
        self.cluster = cutover.zone(self.goal, leader=self.chance.randrange(3))
        #: The rows that every server must have in the end.
        self.expected: dict[str, str] = {}
        self.lost: set[str] = set()
        self.kills = self.chance.choice((0, 1, 2))

    @property
    def tool(self) -> Tool:
        return Tool(self.cluster, self.goal)

    @property
    def servers(self) -> list[str]:
        return [server.name for server in self.cluster.servers.values()]

    def note(self, what: str, *names: str) -> None:
        self.done[what] += 1
        self.tell(f"{what} {' '.join(names)}")

    # Troubles

    def cause_troubles(self) -> None:
        cluster, chance, names = self.cluster, self.chance, self.servers
        for name in chance.sample(names, chance.randint(0, 3)):
            self.note("skipped write", name)
            lose_write(cluster, name)
            self.expected |= {f"{name}-real": "renamed", f"{name}-stray": "first"}
        if chance.random() < 0.15:
            self._overwrite()
        if chance.random() < 0.3:
            self.note("harmless mark", name := chance.choice(names))
            mark(cluster, name, record=write(cluster, (OBJECTS, "twice", "first")))
        if chance.random() < 0.25:
            self._edit(chance.choice(names))
        if chance.random() < 0.3:
            self.note("lost machine", name := chance.choice(names))
            cluster.guarded = False
            chance.choice((cluster.vanish, cluster.switch_off))(name)
            cluster.machines[name].holds_vip = False
            self.lost.add(name)
        if chance.random() < 0.3:
            running = sorted(cluster.raft.oneds)
            self.note("stopped servers", *(own := chance.sample(running, chance.randint(1, 2))))
            stop(cluster, *(running if chance.random() < 0.3 else own))
        cluster.clock.sleep(15)

    def _overwrite(self) -> None:
        """The operator chooses the leader's version, which the advice has as its example."""
        cluster, leader = self.cluster, self.cluster.leader
        self.note("overwritten write")
        write(cluster, (OBJECTS, "both", "<A><B>1</B></A>"))
        skip(cluster, leader.machine, (OBJECTS, "both", "<A><B>2</B></A>"))
        leader.term += 1
        write(cluster, (OBJECTS, "both", "<A><B>1</B><C>1</C></A>"))

    def _edit(self, name: str) -> None:
        self.note("edit by hand", name)
        edit(self.cluster, name)
        # An edit cannot be told from a stray write, so the operator is asked about both.
        self.expected.pop(f"{name}-stray", None)

    # Commands

    def _run(self, words: list[str]) -> None:
        tool, (command, *rest) = self.tool, words
        rows = [rest[rest.index("--use-row") + 1]] if "--use-row" in rest else []
        commands = {
            "recover": partial(tool.recover, rows=rows),
            "backup": lambda: choose_source(tool.ctx.observe()),
            "rollout": tool.roll,
            "rollback": tool.rollback,
            "switchover": tool.switch_over,
            "verify": tool.verify,
            "abort": tool.abort,
        }
        (commands.get(command) or partial(getattr(tool, command), rest[0]))()

    def _attempt(self, words: list[str]) -> OnebatonError | None:
        """Run a command, again after a kill. Returns its error."""
        copies, had_quorum = self._count_complete(), self._has_quorum()
        self.tell(f"$ onebaton {' '.join(words)}")
        try:
            is_killed = self.kills and self.chance.random() < 0.4
            if let_die(
                self.cluster,
                partial(self._run, words),
                self.chance.randrange(30) if is_killed else -1,
            ):
                self.kills -= 1
                self.note("kill")
                self._run(words)
        except OnebatonError as error:
            self.tell("\n".join((error.message, *error.details, error.resolution or "")))
            return error
        finally:
            self.cluster.clock.sleep(1)
            assert self._count_complete() >= copies, f"{words} has cost a complete copy"
            assert self._has_quorum() or not had_quorum, f"{words} has cost the quorum"
        return None

    def achieve(self, *wanted: str) -> None:
        """Follow the remedies until this command succeeds."""
        stack = [[*wanted]]
        for _ in range(MAX_COMMANDS):
            if (error := self._attempt(stack[-1])) is None:
                stack.pop()
                if not stack:
                    return
            elif advised := self._follow(error):
                self.done[f"advice: {advised[0]}"] += 1
                stack.append(advised)
        raise AssertionError(f"no way on to {wanted}: {error and error.summary}")

    def _follow(self, error: OnebatonError) -> list[str]:
        """Do what the first remedy says by hand, or return its command."""
        text = next((d for d in error.details if "→" in d), error.resolution or "")
        subject, _, remedy = text.rpartition("→")
        subject = subject or error.message
        if about := re.match(r" For (\S+): (.*?)(?: For z-|$)", remedy):
            subject, remedy = about.groups()
        named = [name for name in self.cluster.machines if name in subject]
        if self.lost.intersection(named) and (
            found := re.search(r"`onebaton (replace \S+)`", remedy)
        ):
            return found[1].split()
        if remedy.strip().startswith("Start opennebula.service there"):
            self.note("start by hand", *named)
            self.cluster.bring_back(*named)
            self.cluster.clock.sleep(5)
            return []
        if "remove its machine if it is lost" in remedy:
            self.note("removal by hand", *self.lost)
            self.cluster.vanish(*self.lost)
            return []
        found = _ADVICE.search(remedy)
        assert found, f"no command is advised: {error.summary}; {error.resolution}"
        return shlex.split(found[1])

    # Checks

    def _is_complete(self, name: str) -> bool:
        rows = getattr(self.cluster.machines[name].database, "tables", {}).get(OBJECTS, {})
        return all(rows.get(k, "").removeprefix(MARK) == v for k, v in self.expected.items())

    def _count_complete(self) -> int:
        """Up to the zone's size: a rollout has more for a while."""
        present = (name for name, machine in self.cluster.machines.items() if machine.reachable)
        return min(self.goal.size, sum(map(self._is_complete, present)))

    def _has_quorum(self) -> bool:
        running = self.cluster.raft.oneds.keys() & self.servers
        return len(running) >= majority(len(self.servers))

    def play(self) -> None:
        if self.wish == "rollback":
            self.tool.roll()
        self.cause_troubles()
        if self.wish == "park":
            name = self.chance.choice(sorted({*self.cluster.machines} - self.lost))
            self.achieve("park", name)
            self.achieve("unpark", name)
        else:
            self.achieve({"roll": "rollout", "cut-over": "rollout"}.get(self.wish, self.wish))
        self.note(self.wish)
        if self.wish == "rollback":
            self.goal = desired(3, of=OLD)
        # These need a healthy zone with equal data.
        self.achieve("switchover")
        self.achieve("verify")
        cutover.rest(self.cluster)
        databases = [self.cluster.machines[name].database for name in self.servers]
        assert (len(databases), self.cluster.late()) == (self.goal.size, [])
        assert all(map(self._is_complete, self.servers)), "a write is lost"
        assert all(own.checksums() == databases[0].checksums() for own in databases)
        assert {*self.cluster.acknowledged} <= databases[0].tables[TRAFFIC].keys()


def play_remedies(seed: int, tell: Callable[[str], None] = nobody_looks) -> Counter[str]:
    """Returns how often each trouble and each advice occurred."""
    operator = Operator(seed, tell)
    operator.play()
    return operator.done
