"""The held stand-by: the next ``oned`` runs on a premigrated copy, isolated by ``held.sh``.

It cannot lead or reach the zone. At the cut it only needs the last records and its real server list
(docs/opennebula.md, "The held stand-by").
"""

import base64
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from onebaton.core import shell
from onebaton.core.errors import RefusedError, StepFailedError, ZoneRefusal
from onebaton.core.model.facts import PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState, RaftStatus, Server, xmlrpc_endpoint
from onebaton.core.util import oned_syntax
from onebaton.machines.node import oned_conf
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.migration.new_nodes import RESUME, NewNodes
from onebaton.machines.node.migration.rpc import api_on_node
from onebaton.machines.oned.api import NoAnswerError
from onebaton.upgrade.cutover.nodes.auto_restart import DECISION
from onebaton.upgrade.cutover.nodes.copies import SshCopies
from onebaton.upgrade.cutover.nodes.premigration import ZONES

#: Directories in which ``oned`` searches for the commands of Raft's hooks.
HOOK_DIRECTORIES = ("/var/lib/one/remotes/hooks", "/var/lib/one/remotes")


@dataclass(frozen=True)
class SshStandBy:
    """The port ``StandBy``. ``session`` returns ``user:password``."""

    nodes: NewNodes
    copies: SshCopies
    session: Callable[[], Secret]
    #: Statements that write the real server list, built before its table is locked.
    _real_lists: dict[SshTarget, str] = field(default_factory=dict)

    def hold(
        self,
        host: SshTarget,
        *,
        server: Server,
        election_timeout_ms: int,
        outside: Sequence[str],
        timeout_s: float,
    ) -> bool:
        stage = self.copies.stage(host)
        if stage not in (PremigrationStage.MIGRATED, PremigrationStage.HELD):
            problem = (
                f"oned on {host.name} was already released and cannot be held again"
                if stage is PremigrationStage.RELEASED
                else f"{host.name} has no migrated copy to hold oned on"
            )
            raise RefusedError(problem, resolution=RESUME)
        nodes = self.nodes
        command = self.nodes.script("upgrade/cutover/nodes/hold_look.sh")
        output = nodes.run(host, command, "reading the state of the stand-by")
        seen = shell.read_pairs(output)
        token = _token(server, election_timeout_ms, seen["at_start"])
        conf = base64.b64decode(seen["config"]).decode("utf-8", "replace")
        hooks = find_hook_paths(conf, host, server.id, election_timeout_ms)
        runs = is_held(seen, token)
        if not runs:
            text = self.nodes.script(
                "upgrade/cutover/nodes/hold_prepare.sh", token=token, hooks="\n".join(hooks)
            )
            nodes.run(host, text, "isolating oned")
        nodes.fence(host, "onebaton_held", outside=outside)
        # Two more servers that never answer: with this list it can win no election.
        nodes.write_list(host, object_xml.held(server), enabled=False)
        if not runs:
            text = self.nodes.script(
                "upgrade/cutover/nodes/hold_start.sh", timeout_ms=f"{timeout_s * 1000:.0f}"
            )
            self.copies.reporter.progress(f"starting oned on {host.name} in isolation")
            nodes.start_fenced(host, text, timeout_s=timeout_s)
            self._end_warm_up(host)
        self.copies.set_stage(host, PremigrationStage.HELD)
        return not runs

    def _end_warm_up(self, host: SshTarget) -> None:
        """Send a heartbeat. Without one, ``oned`` stands for election 15 s later."""
        status = self.held_status(host)
        if status is not None and status.state is RaftState.FOLLOWER:
            with suppress(NoAnswerError, ZoneRefusal):
                self.heartbeat(host, status.term + 1)

    @contextmanager
    def suspended(self, host: SshTarget, *, outside: Sequence[str]) -> Iterator[None]:
        nodes = self.nodes
        try:
            nodes.run(
                host, shell.script("upgrade/cutover/nodes/suspend.sh"), "suspending the stand-by"
            )
            yield
        finally:
            nodes.fence(host, "onebaton_held", outside=outside)
            resume = "systemctl kill --signal CONT opennebula.service 2>/dev/null || true"
            nodes.run(host, resume, "resuming the stand-by")

    def held_status(self, host: SshTarget, *, must_answer: bool = False) -> RaftStatus | None:
        try:
            api = api_on_node(self.nodes, host, self.session())
            return api.raft_status(xmlrpc_endpoint(host.name, self.nodes.port))
        except NoAnswerError:
            if must_answer:
                raise
            return None

    def heartbeat(self, host: SshTarget, term: int) -> None:
        api = api_on_node(self.nodes, host, self.session())
        api.heartbeat(xmlrpc_endpoint(host.name, self.nodes.port), term)

    def pause_election(self, host: SshTarget, *, server: Server) -> None:
        own = self.nodes.own(host)
        self._real_lists[host] = object_xml.statement(
            own, self.nodes.zone_id, (server,), enabled=True
        )
        text = self.nodes.script("upgrade/cutover/nodes/pause_election.sh")
        self.nodes.run(host, text, "locking the server list")

    def unfence(self, host: SshTarget, *, server: Server) -> None:
        # oned's lock file stays aside, because onedb may be migrating the last batch now.
        text = shell.script("upgrade/cutover/nodes/unfence.sh", server=server.known_as)
        self.nodes.run(host, text, "ending the isolation")

    def promote(self, host: SshTarget, *, server: Server) -> None:
        own = self.nodes.own(host)
        statement = self._real_lists.pop(host, None)
        last = self.copies.last_batches.get(host)
        if statement is None or (last is not None and ZONES in last.rows):
            statement = object_xml.statement(own, self.nodes.zone_id, (server,), enabled=True)
        text = self.nodes.script("upgrade/cutover/nodes/promote.sh", server=server.known_as)
        self.nodes.run(host, text, "releasing oned", stdin=statement)

    def start(self, host: SshTarget) -> None:
        start = shell.script("machines/node/service/start.sh", address=host.address)
        self.nodes.run(host, f"{DECISION}decide_released\n{start}", "starting oned")


def is_held(seen: Mapping[str, str], token: str) -> bool:
    """Whether the output of ``hold_look.sh`` shows ``oned`` held with ``token`` and isolated."""
    return (
        seen["ActiveState"] == "active"
        and not seen["UnitFileState"].startswith("enabled")
        and seen["held"] == token
        and seen["held_instance"] == seen["instance"] != ""
        and int(seen["listening"]) > 0
        and (seen["fence"], seen["bound"]) == ("yes", "yes")
        and {seen["lock"], seen["vip"], seen["armed"], seen["outdated"]} == {"no"}
    )


def find_hook_paths(
    conf: str, host: SshTarget, server_id: int, election_timeout_ms: int
) -> tuple[str, ...]:
    """Possible paths of Raft's hooks; fails if ``conf`` has another id or election timeout."""
    settings = oned_conf.settings(conf, file="oned.conf")
    desired = (str(server_id), str(election_timeout_ms))
    found = (settings.get("FEDERATION/SERVER_ID"), settings.get("RAFT/ELECTION_TIMEOUT_MS"))
    if found != desired:
        raise StepFailedError(
            f"oned.conf of {host.name} does not have the stand-by's settings",
            details=[
                f"SERVER_ID {found[0]} instead of {desired[0]}",
                f"ELECTION_TIMEOUT_MS {found[1]} instead of {desired[1]}",
            ],
            resolution=RESUME,
        )
    # oned uses the first hook of each name; this includes them all.
    commands = [
        command
        for statement in oned_syntax.parse(conf, file="oned.conf")
        if statement.name in ("RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK")
        and (command := statement.attribute("COMMAND"))
    ]
    # For an absolute command PurePosixPath ignores the directory.
    paths = (
        str(PurePosixPath(directory, name)) for name in commands for directory in HOOK_DIRECTORIES
    )
    return tuple(dict.fromkeys(paths))


def _token(server: Server, election_timeout_ms: int, at_start: str) -> str:
    """One word that identifies a held ``oned`` and what it read at its start (``hold_look.sh``)."""
    identity = [server.id, server.name, server.endpoint, election_timeout_ms, at_start]
    return base64.b64encode(json.dumps(identity).encode()).decode()
