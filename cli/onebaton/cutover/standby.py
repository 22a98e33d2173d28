"""Stand-bys: copies of the zone that are migrated ahead on new nodes, and ``oned`` held on one.

The next release runs on its migrated copy before the cut-over, but cannot lead or reach the zone.
At the cut it only needs the last records and its real server list (docs/opennebula.md, "The held
stand-by"). :mod:`~onebaton.cutover.premigration` keeps the copy current, ``held.sh`` isolates
``oned``, and ``decision.sh`` decides which generation serves if the run dies.
"""

import base64
import json
import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from pathlib import PurePosixPath

from onebaton import shell
from onebaton.cutover.images import SshImages
from onebaton.cutover.migrator import Migrator
from onebaton.cutover.new_nodes import (
    LONG_TIMEOUT_S,
    RESUME,
    SHORT_TIMEOUT_S,
    NewNodes,
    response_body,
)
from onebaton.cutover.premigration import ZONES, Premigration, count_rows, require_rows_kept
from onebaton.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.model import (
    Batch,
    LogPosition,
    OnedbRun,
    PremigrationStage,
    RaftStatus,
    Secret,
    Server,
    SshTarget,
    Vip,
    VirtualMachine,
    WritesSinceCut,
    xmlrpc_endpoint,
)
from onebaton.node import object_xml, oned_conf, raft_log, row_sync
from onebaton.node.mariadb import Rows, Session, sql, standby_names
from onebaton.plural import plural
from onebaton.zone import api
from onebaton.zone.api import FailedCallError, OneZone

#: The file on a node that holds its ``PremigrationStage``.
STAGE_FILE = "/var/lib/onebaton/ahead"
#: For one request to the held ``oned``.
ASK_TIMEOUT_S = 5.0
#: For an old server's question whether the new one was released.
ASK_NEW_NODE_S = 10.0
#: Directories in which ``oned`` searches for the commands of Raft's hooks.
HOOK_DIRECTORIES = ("/var/lib/one/remotes/hooks", "/var/lib/one/remotes")

_CHANGE = re.compile(
    rb"\s*(?:INSERT\s+(?:IGNORE\s+)?INTO|REPLACE\s+INTO|UPDATE|DELETE\s+FROM)\s+`?(\w+)",
    re.IGNORECASE,
)
#: The table of the highest ids; it holds no objects.
_COUNTERS = "pool_control"
#: Of ``one.datastore.update``: keep the other attributes.
_MERGE = 1
_DECISION = shell.script("cutover/decision.sh")


class SshStandBy(SshImages):
    """Stand-bys over ssh (the port ``StandBy``). ``session`` returns ``user:password``.

    :param accepted: tables of which the migrator may drop rows.
    """

    def __init__(
        self,
        nodes: NewNodes,
        *,
        session: Callable[[], Secret],
        warn: Callable[[str], None],
        accepted: Collection[str],
        progress: Callable[[str], None] = lambda _text: None,
    ) -> None:
        super().__init__(nodes)
        self._names = standby_names(nodes.database.name)
        self._session = session
        self._warn = warn
        self._progress = progress
        self._accepted = accepted
        #: Statements that write the real server list, built before :meth:`unfence` locks its table.
        self._real_lists: dict[SshTarget, str] = {}
        #: Whether a node's last batch changed the zone's row, so that such a statement may be old.
        self._is_zone_changed: dict[SshTarget, bool] = {}
        self._migrators: dict[SshTarget, Migrator] = {}

    # The copy

    def begin(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        names = self._names
        text = shell.script(
            "cutover/set_aside.sh",
            database=names.migrated,
            warm=names.warm,
            notes=names.notes,
            batch=names.batch,
        )
        self._nodes.run(host, text, "setting the seed aside", timeout_s=timeout_s)
        with self._copy(host, timeout_s) as copy:
            copy.track_changes()
            copy.duplicate()
            run = copy.upgrade()
            copy.verify_empty_batch()
            copy.make_ready()
        self.set_stage(host, PremigrationStage.MIGRATED)
        return run

    def follow(
        self, source: SshTarget, host: SshTarget, *, up_to: int | None = None, timeout_s: float
    ) -> Batch:
        with self._both(source, host, timeout_s) as (session, copy):
            records = self._update_warm(source, session, copy, up_to)
            self._progress(f"migrating {plural(records, 'change')} on {host.name}")
            rows, migrator_s = copy.bring(self._migrators.pop(host, None))
            reached = raft_log.position(copy.session)
            self._require_in_sync(host, copy.session, reached)
            if up_to is None:
                # In a cut-over there is no time for it: the next call does it.
                copy.make_ready()
        self._is_zone_changed[host] = ZONES in rows
        return Batch(records, rows, reached, migrator_s)

    @contextmanager
    def prime(self, source: SshTarget, host: SshTarget, *, timeout_s: float) -> Iterator[None]:
        with ExitStack() as primed:
            with self._both(source, host, timeout_s) as (session, copy):
                migrator = primed.enter_context(copy.start_migrator())
                migrator.wait_loaded()
                self._update_warm(source, session, copy, None)
            self._migrators[host] = migrator
            primed.callback(self._migrators.pop, host, None)
            yield

    def _update_warm(
        self, source: SshTarget, session: Session, copy: Premigration, up_to: int | None
    ) -> int:
        if source.address == self._nodes.solo_address:
            return row_sync.sync(
                session, copy.session, is_stopped=up_to is not None, progress=self._progress
            )
        return raft_log.ship(
            session,
            copy.session,
            warn=self._warn,
            progress=self._progress,
            up_to=up_to,
            timeout_s=copy.left_s,
        )

    def differing_rows(self, source: SshTarget, host: SshTarget) -> tuple[str, ...]:
        if source.address == self._nodes.solo_address:
            return ()  # the last follow() has compared all rows, and fails if any differs
        with self._both(source, host, LONG_TIMEOUT_S) as (session, copy):
            return copy.differing_rows(session)

    def warm_checksums(self, host: SshTarget) -> tuple[LogPosition, dict[str, int | None]]:
        return raft_log.read_checksums(self._nodes.open_database(host, self._names.warm))

    def _copy(self, host: SshTarget, timeout_s: float) -> AbstractContextManager[Premigration]:
        return Premigration.open(
            self._nodes, host, self._names, timeout_s=timeout_s, accepted=self._accepted
        )

    @contextmanager
    def _both(
        self, source: SshTarget, host: SshTarget, timeout_s: float
    ) -> Iterator[tuple[Session, Premigration]]:
        with (
            self._nodes.own(source).session(timeout_s=timeout_s) as session,
            self._copy(host, timeout_s) as copy,
        ):
            yield session, copy

    def _require_in_sync(self, host: SshTarget, session: Session, reached: LogPosition) -> None:
        names = self._names
        rows = session.rows(
            f"USE `{names.migrated}`;{raft_log.POSITION_SQL};\nUSE `{names.warm}`",
            what="reading the log position",
        )
        migrated = raft_log.position_of(rows[0])
        if migrated != reached:
            raise StepFailedError(
                f"the log positions of the migrated and the warm copy on {host.name} differ",
                details=[
                    f"{name}: record {at.last_index} (applied {at.last_applied}, term {at.term})"
                    for name, at in (("migrated", migrated), ("warm", reached))
                ],
                resolution="Run the same command again. If it fails here again, use the offline "
                "migration (--cut plain).",
            )

    # The stage, and the node's own database

    def stage(self, host: SshTarget) -> PremigrationStage | None:
        command = f"cat {STAGE_FILE} 2>/dev/null || true"
        text = self._nodes.run(host, command, "reading the stage").strip()
        return PremigrationStage(text) if text else None

    def set_stage(self, host: SshTarget, stage: PremigrationStage) -> None:
        text = f"{shell.script('cutover/databases.sh')}put {STAGE_FILE} <<< {stage.value}"
        self._nodes.run(host, text, "writing the stage")

    def list_alone(self, host: SshTarget, *, server: Server) -> None:
        self._write_list(host, (server,), enabled=True)

    def _write_list(self, host: SshTarget, servers: Sequence[Server], *, enabled: bool) -> None:
        # This is safe while oned runs: it reads the list only when it stands for election.
        own = self._nodes.own(host)
        statement = object_xml.statement(own, servers, enabled=enabled)
        own.rows(statement, what="writing the server list", timeout_s=SHORT_TIMEOUT_S)

    def upgrade(
        self, host: SshTarget, *, source: SshTarget | None = None, timeout_s: float
    ) -> OnedbRun:
        run = self._nodes.upgrade(host, self._names.migrated, way="once", timeout_s=timeout_s)
        if source is not None:
            before, after = (self._count_rows(node) for node in (source, host))
            require_rows_kept(before, after, self._accepted, host)
        return run

    def _count_rows(self, host: SshTarget) -> dict[str, int]:
        return count_rows(row_sync.open_reader(self._nodes.own(host)))

    def written_since(self, host: SshTarget, index: int) -> WritesSinceCut:
        records, times, objects, purged = 0, [], Counter[str](), False
        with self._nodes.own(host).session(timeout_s=LONG_TIMEOUT_S) as session:
            while rows := _records_after(session, index):
                purged = purged or int(rows[0][0]) > index + 1
                records += len(rows)
                index = int(rows[-1][0])
                times += [float(timestamp) for _, timestamp, _ in rows if int(timestamp) > 0]
                objects.update(_table_of(sqlcmd) for _, _, sqlcmd in rows)
        del objects[_COUNTERS]
        return WritesSinceCut(
            records,
            min(times, default=None),
            max(times, default=None),
            dict(sorted(objects.items())),
            purged,
        )

    def machines(self, host: SshTarget) -> Mapping[int, VirtualMachine]:
        statement = sql("cutover/virtual_machines.sql", done=api.DONE)
        rows = self._nodes.own(host).rows(
            statement, what="reading the virtual machines", timeout_s=LONG_TIMEOUT_S
        )
        return {
            int(oid): VirtualMachine(name, api.vm_state_name(int(state)), machine)
            for oid, name, state, machine in rows
        }

    # oned, held

    def hold(
        self,
        host: SshTarget,
        *,
        server: Server,
        election_timeout_ms: int,
        outside: Sequence[str],
        timeout_s: float,
    ) -> bool:
        stage = self.stage(host)
        if stage not in (PremigrationStage.MIGRATED, PremigrationStage.HELD):
            problem = (
                f"oned on {host.name} was already released and cannot be held again"
                if stage is PremigrationStage.RELEASED
                else f"{host.name} has no migrated copy to hold oned on"
            )
            raise RefusedError(problem, resolution=RESUME)
        nodes = self._nodes
        command = shell.script(
            "cutover/hold_look.sh", vips=nodes.vips, port=nodes.port, database=nodes.database.name
        )
        output = nodes.run(host, command, "reading the state of the stand-by")
        seen = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
        token = _token(server, election_timeout_ms, seen["at_start"])
        conf = base64.b64decode(seen["config"]).decode("utf-8", "replace")
        hooks = find_hook_paths(conf, host, server.id, election_timeout_ms)
        runs = is_held(seen, token)
        if not runs:
            text = shell.script(
                "cutover/hold_prepare.sh", token=token, hooks="\n".join(hooks), vips=nodes.vips
            )
            nodes.run(host, text, "isolating oned")
        nodes.fence(host, "onebaton_held", outside=outside)
        # Two more servers that never answer: with this list it can win no election.
        self._write_list(host, object_xml.held(server), enabled=False)
        if not runs:
            text = shell.script(
                "cutover/hold_start.sh",
                vips=nodes.vips,
                port=nodes.port,
                timeout_ms=f"{timeout_s * 1000:.0f}",
            )
            self._progress(f"starting oned on {host.name}, behind its fence")
            nodes.start_fenced(host, text, timeout_s=timeout_s)
        self.set_stage(host, PremigrationStage.HELD)
        return not runs

    def held_status(self, host: SshTarget) -> RaftStatus | None:
        transport = SshRpcTransport(self._nodes, host)
        try:
            return OneZone(self._session(), post=transport.post).raft_status(transport.endpoint)
        except UnavailableError:
            if not transport.reached:
                raise
            return None

    def heartbeat(self, host: SshTarget, term: int) -> None:
        transport = SshRpcTransport(self._nodes, host)
        OneZone(self._session(), post=transport.post).heartbeat(transport.endpoint, term)

    def unfence(self, host: SshTarget, *, server: Server) -> None:
        own = self._nodes.own(host)
        self._real_lists[host] = object_xml.statement(own, (server,), enabled=True)
        # oned's lock file stays aside, because onedb may be migrating the last batch now.
        text = shell.script("cutover/loosen.sh", server=server.known_as, database=own.name)
        self._nodes.run(host, text, "removing the fence")

    def release(self, host: SshTarget, *, server: Server) -> None:
        own = self._nodes.own(host)
        statement = self._real_lists.pop(host, None)
        if statement is None or self._is_zone_changed.get(host):
            statement = object_xml.statement(own, (server,), enabled=True)
        text = shell.script(
            "cutover/release.sh", server=server.known_as, database=own.name, vips=self._nodes.vips
        )
        self._nodes.run(host, text, "releasing oned", stdin=statement)
        # The cut-over does not depend on these services.
        with suppress(StepFailedError):
            text = f"{shell.script('node/unit.sh')}start_web_services"
            self._nodes.run(host, text, "starting web services")

    def start(self, host: SshTarget) -> None:
        start = shell.script("node/start.sh", address=host.address)
        self._nodes.run(host, f"{_DECISION}decide_released\n{start}", "starting oned")

    # A single front-end

    def assign_vips(self, old: SshTarget, vips: Sequence[Vip], *, is_routed: bool = False) -> None:
        cidrs = " ".join(vip.cidr for vip in vips)
        text = shell.script("cutover/assign_vips.sh", cidrs=cidrs, is_routed=int(is_routed))
        self._nodes.run(old, text, "adding the virtual IP")

    def keep_hypervisor(self, old: SshTarget, objects: Sequence[str]) -> None:
        address = self._nodes.ssh.resolve(old.address)
        text = shell.script("cutover/log_in_to_itself.sh", address=address)
        self._nodes.run(old, text, "logging in to the hypervisor")
        transport = SshRpcTransport(self._nodes, old)
        call = partial(OneZone(self._session(), post=transport.post).request, transport.endpoint)
        for kind, _, number in (entry.partition(":") for entry in objects):
            if kind == "host":
                call("host.rename", int(number), address)
            else:
                call("datastore.update", int(number), f'BRIDGE_LIST = "{address}"', _MERGE)

    def move_monitoring(self, old: SshTarget) -> tuple[str, ...]:
        nodes = self._nodes
        text = shell.script(
            "cutover/move_monitoring.sh",
            monitored_at=nodes.monitored_at,
            database=nodes.database.name,
        )
        output = nodes.run(old, text, "restarting the monitoring agents", timeout_s=LONG_TIMEOUT_S)
        return tuple(sorted(output.splitlines()))

    # Which generation serves if the run dies

    def open_decision(self, host: SshTarget) -> str:
        return self._nodes.run(host, f"{_DECISION}open_decision", "preparing the cut-over")

    def arm_auto_restart(
        self, old: SshTarget, new: SshTarget, *, host_keys: str, after_s: float
    ) -> bool:
        ssh_port = self._nodes.ssh_port
        return_script = shell.script(
            "cutover/return.sh",
            address=new.address,
            ssh_port=ssh_port,
            after_s=f"{after_s:.0f}",
            ask_s=f"{ASK_NEW_NODE_S * self._nodes.ssh.deadline_factor:.0f}",
            new=new.name,
            decide=f"{_DECISION}decide given-up",
            start=shell.script("node/start.sh", address=old.address),
        )
        text = shell.script(
            "cutover/safeguard.sh",
            address=new.address,
            ssh_port=ssh_port,
            return_script=return_script,
        )
        output = self._nodes.run(old, text, "arming the automatic restart", stdin=host_keys)
        return output.strip() == "answered"

    def cancel_auto_restart(self, old: SshTarget) -> None:
        self._nodes.run(old, f"{_DECISION}relieve", "cancelling the automatic restart")

    def give_up(self, host: SshTarget) -> None:
        self._nodes.run(host, f"{_DECISION}give_up", "aborting the cut-over")

    def is_abandoned(self, host: SshTarget) -> bool:
        command = "cat /var/lib/onebaton-cut/decision 2>/dev/null || true"
        return self._nodes.run(host, command, "reading the decision").strip() == "given-up"

    # Cleaning up

    def mark_complete(self, host: SshTarget) -> None:
        text = f"rm -f {STAGE_FILE}; sync {PurePosixPath(STAGE_FILE).parent}"
        self._nodes.run(host, text, "removing the stage")

    def settle(self, host: SshTarget) -> None:
        names, user = self._names, self._nodes.database.user
        text = shell.script(
            "cutover/settle.sh", user=user, warm=names.warm, notes=names.notes, batch=names.batch
        )
        what = "removing the cut-over's temporary databases"
        self._nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S)

    def discard(self, host: SshTarget) -> None:
        names = self._names
        text = shell.script(
            "cutover/discard.sh",
            vips=self._nodes.vips,
            user=self._nodes.database.user,
            database=names.migrated,
            warm=names.warm,
            notes=names.notes,
            batch=names.batch,
        )
        what = "discarding the copy"
        self._nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S)


def _records_after(session: Session, index: int) -> Rows:
    statement = sql(
        "cutover/records_after.sql",
        index=index,
        no_index=raft_log.NO_INDEX,
        limit=raft_log.BATCH_RECORDS,
    )
    return session.rows(statement, what="reading the log")


def _table_of(sqlcmd: str) -> str:
    """The table that a log record changes; ``_COUNTERS``, which is ignored, if it is damaged."""
    try:
        found = _CHANGE.match(raft_log.decode(sqlcmd))
    except ValueError:
        found = None
    return found[1].decode() if found else _COUNTERS


class SshRpcTransport:
    """Sends requests to a node's API from the node itself (``OneZone`` takes its ``post``).

    :ivar reached: whether ssh reached the node, even if ``oned`` did not answer.
    """

    def __init__(self, nodes: NewNodes, host: SshTarget) -> None:
        self._nodes = nodes
        self._host = host
        self.endpoint = xmlrpc_endpoint(host.name, nodes.port)
        self.reached = False

    def post(self, endpoint: str, body: bytes) -> bytes:  # noqa: ARG002 - one node
        try:
            answer = self._nodes.ask(self._host, body, timeout_s=ASK_TIMEOUT_S)
        except DeadlineError as error:
            self.reached = True
            raise FailedCallError(error.message) from None
        self.reached = True
        return response_body(answer)


def is_held(seen: Mapping[str, str], token: str) -> bool:
    """Whether the output of ``hold_look.sh`` shows ``oned`` held with ``token`` and isolated."""
    return (
        seen["ActiveState"] == "active"
        and not seen["UnitFileState"].startswith("enabled")
        and seen["held"] == token
        and seen["held_instance"] == seen["instance"] != ""
        and int(seen["listening"]) > 0
        and (seen["fence"], seen["bound"]) == ("yes", "yes")
        and (seen["lock"], seen["vip"], seen["armed"]) == ("no", "no", "no")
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
        for statement in oned_conf.parse(conf, file="oned.conf")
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
