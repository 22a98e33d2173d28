"""The port ``Reversal``, over ssh."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S, CutoverRecord
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.step import Setting
from onebaton.core.util.lists import group_rows
from onebaton.machines.node.drivers.stale_database import find_misplaced_vms
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.databases.comparison import SshComparison
from onebaton.upgrade.rollback.databases.conversion import SshConversion
from onebaton.upgrade.rollback.databases.converter import Converter
from onebaton.upgrade.rollback.databases.machines import Machines
from onebaton.upgrade.rollback.databases.reading import Follower
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollback.obstacles import DRIVER_DIRECTORIES, Obstacles
from onebaton.upgrade.rollback.ports import Comparison, Conversion, Reversal
from onebaton.upgrade.rollback.refusals import refuse_obstacles, unknown_releases

#: For a search for features, which ``status`` waits for.
SEARCH_TIMEOUT_S = 120.0


@dataclass(frozen=True, slots=True)
class SshReversal(Reversal):
    machines: Machines

    def find_obstacles(self, sides: Sides, *, is_thorough: bool = False) -> Sequence[Finding]:
        machines, chain = self.machines, _chain_of(sides)
        if not chain.is_complete:
            return [unknown_releases(chain.newer, chain.older)]
        obstacles, found = self._inspect_machines(sides)
        factor = machines.nodes.ssh.deadline_factor
        timeout_s = ONEDB_TIMEOUT_S if is_thorough else SEARCH_TIMEOUT_S * factor
        with ExitStack() as closing:
            old = machines.connect(sides, "own", closing, may_write=False)
            closing.enter_context(old.limit(timeout_s))
            follower = Follower(machines.nodes, closing)
            new, scope = closing.enter_context(follower.next_round(sides.new[0], timeout_s))
            if is_thorough:
                converter = Converter(obstacles, old, machines.reporter.progress)
            else:
                markers, converter = (
                    obstacles.markers,
                    Converter(obstacles, old, lambda _text: None),
                )
                scope = {t: {*new.find_keys(t, markers[t])} for t in markers if t in new.tables}
            return [*found, *converter.convert(new, scope)]

    def find_unsupported(
        self, server: SshTarget, chain: Chain, missing: Collection[str], settings: Sequence[Setting]
    ) -> Sequence[Finding]:
        nodes, obstacles = self.machines.nodes, Obstacles(chain, missing)
        used = self._list_installed(server, settings).get("setting", ()) if settings else ()
        found = [obstacles.describe(one.file, one) for one in settings if [one.id] in used]
        if not chain.features and not missing:
            return found
        timeout_s = SEARCH_TIMEOUT_S * nodes.ssh.deadline_factor
        with ExitStack() as closing, Follower(nodes, closing).next_round(server, timeout_s) as read:
            return [*found, *obstacles.search(read[0], read[0].tables)]

    def _list_installed(
        self, host: SshTarget, settings: Sequence[Setting]
    ) -> Mapping[str, Sequence[list[str]]]:
        script = self.machines.script(
            "upgrade/rollback/databases/installed.sh", directories=" ".join(DRIVER_DIRECTORIES)
        )
        stdin = "".join(f"{one.id}\t{one.file}\t{one.pattern}\n" for one in settings)
        return group_rows(self.machines.nodes.run(host, script, "listing the drivers", stdin=stdin))

    def _inspect_machines(self, sides: Sides) -> tuple[Obstacles, list[Finding]]:
        """The rules for rows, and the obstacles in the new servers' files."""
        chain = _chain_of(sides)
        run = partial(self._list_installed, settings=chain.settings)
        old, new = on_all((sides.old[0], sides.new[0]), run).values()
        before, now = ({row[0] for row in side.get("driver", ())} for side in (old, new))
        obstacles = Obstacles(chain, now.union(*(step.drivers for step in chain.steps)) - before)
        used = (one for one in chain.settings if [one.id] in new.get("setting", ()))
        return obstacles, [obstacles.describe(one.file, one) for one in used]

    @contextmanager
    def convert(self, sides: Sides, named: Collection[str] = ()) -> Iterator[Conversion]:
        obstacles, found = self._inspect_machines(sides)
        refuse_obstacles(found)
        with ExitStack() as closing:
            closing.callback(on_each, sides.old, partial(self._put_back, cutover=""))
            yield SshConversion(self.machines, sides, obstacles, closing, named)

    def can_hold(self, old: SshTarget) -> bool:
        script = "if nft list tables &>/dev/null; then echo yes; fi"
        return bool(self.machines.nodes.run(old, script, "looking for nftables").strip())

    def put_back(self, old: SshTarget, record: CutoverRecord) -> None:
        self._put_back(old, record.id)

    def _put_back(self, old: SshTarget, cutover: str) -> None:
        script = self.machines.script("upgrade/rollback/databases/put_back.sh", cutover=cutover)
        self.machines.run(old, script, "removing the converted database")

    @contextmanager
    def compare(self, sides: Sides) -> Iterator[Comparison]:
        with ExitStack() as closing:
            yield SshComparison(self.machines, sides, _chain_of(sides), closing)

    def find_misplaced(self, old: SshTarget) -> Sequence[str]:
        if self.machines.is_clone:
            return ()
        return find_misplaced_vms(self.machines.nodes.ssh, old, self.machines.name("own"))

    def remove_new_rules(self, old: SshTarget) -> Sequence[str]:
        if self.machines.is_clone:
            return ()
        script = self.machines.script("upgrade/rollback/databases/remove_new_rules.sh")
        return sorted(self.machines.run(old, script, "removing firewall rules").splitlines())


def _chain_of(sides: Sides) -> Chain:
    return Chain(sides.record.schema.local, sides.new_schema, sides.record.old_release)
