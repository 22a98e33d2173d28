"""Runs the old and the new release side by side on a node, where they can reach nothing.

A sandbox is a root directory with the programs and the configuration of one front-end. So the old
release is the one that production runs, whatever its system and its packages. A sandbox has no
shell and no ssh, its drivers are simulated, and a firewall confines its user to its own ports.
"""

import contextlib
import secrets
import shutil
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import in_background
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.files import Files, pack_files, read_files
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node_files.changes import BASIS
from onebaton.upgrade.trials.model import Cloud, Sample
from onebaton.upgrade.trials.sandbox import database
from onebaton.upgrade.trials.sandbox.client import Client
from onebaton.upgrade.trials.sandbox.journal import DatabaseJournal
from onebaton.upgrade.trials.sandbox.settings import (
    ACCOUNT,
    DECISIVE,
    DIRECTORY,
    NEW,
    OLD,
    ONED_CONF,
    Login,
    Place,
    find_scheduler_problem,
    make_files,
)

#: For all trials together. Each call and each wait has a deadline of its own.
SESSION_TIMEOUT_S = 12 * 3600.0


@dataclass(frozen=True)
class Sandboxes:
    """The old release is that of ``server``, and the new one that of ``node``."""

    nodes: NewNodes
    server: SshTarget
    node: SshTarget
    reporter: Reporter

    def read_settings(self) -> dict[Place, Files]:
        """The node's ``oned.conf`` is the one that it gets when it is next configured."""
        basis = BASIS[ONED_CONF]
        script = (
            f"cd /; tar -c -f - --dereference --ignore-failed-read {basis} {' '.join(DECISIVE)}"
        )
        read = partial(read_archive, self.nodes.ssh, script=script, what="reading oned.conf")
        old, new = read_files(read(self.server)), read_files(read(self.node))
        old.pop(basis, None)
        new[ONED_CONF] = new.pop(basis, new[ONED_CONF])
        return {OLD: old, NEW: new}

    def remove(self) -> None:
        names = (astuple(database.name_databases(self.nodes, place)) for place in (OLD, NEW))
        script = self.nodes.script(
            "upgrade/trials/sandbox/remove.sh",
            directory=DIRECTORY,
            uids=f"{OLD.uid},{NEW.uid}",
            databases=" ".join(name for own in names for name in own),
            account=ACCOUNT,
        )
        self.nodes.run(self.node, script, "removing the sandboxes", timeout_s=LONG_TIMEOUT_S)

    @contextlib.contextmanager
    def open(
        self, settings: Mapping[Place, Files], replica: str, samples: Sequence[Sample]
    ) -> Iterator[tuple[Cloud, Cloud]]:
        """Start both releases on copies of the database ``replica``; yields the old one first."""
        with contextlib.ExitStack() as stack:
            stack.callback(self.remove)
            self.reporter.progress(f"copying both releases into sandboxes on {self.node.name}")
            with in_background(self._copy_programs) as programs:
                logins = self._create_databases(replica, samples)
            programs.result()
            has_flow = any(sample.pool.is_flow for sample in samples)
            old, new = (
                stack.enter_context(self._connect(one, settings[one], logins[one], has_flow))
                for one in (OLD, NEW)
            )
            self.reporter.progress("starting both releases in their sandboxes")
            with in_background(old.start) as starting:
                new.start()
            starting.result()
            yield old, new

    def _create_databases(self, replica: str, samples: Sequence[Sample]) -> dict[Place, Login]:
        nodes, node, password = self.nodes, self.node, secrets.token_hex(20)
        names = {place: database.name_databases(nodes, place).replica for place in (OLD, NEW)}
        database.copy_samples(nodes, node, replica, names[OLD], samples)
        administrator = database.prepare(nodes, node, names[OLD], password)
        database.migrate(nodes, node, names[OLD], names[NEW])
        database.grant(nodes, node, [*names.values()], password)
        is_federated = nodes.role != "standalone"
        return {
            place: Login(name, administrator, password, nodes.zone_id, is_federated)
            for place, name in names.items()
        }

    def _copy_programs(self) -> None:
        ssh = self.nodes.ssh
        timeout_s = LONG_TIMEOUT_S * ssh.deadline_factor
        for place, source in ((OLD, self.server), (NEW, self.node)):
            what = f"copying OpenNebula from {source.name} into a sandbox"
            pack = shell.script("upgrade/trials/sandbox/pack.sh")
            unpack = shell.script(
                "upgrade/trials/sandbox/unpack.sh", root=place.root, uid=place.uid
            )
            with (
                ssh.pipe(source, pack, stdin=False, timeout_s=timeout_s) as packing,
                ssh.pipe(self.node, unpack, stdin=True, timeout_s=timeout_s) as unpacking,
            ):
                # If the receiver has ended, its status gives the reason.
                with contextlib.suppress(BrokenPipeError):
                    shutil.copyfileobj(packing.stdout, unpacking.stdin)
                    packing.finish(timeout_s=timeout_s, what=what)
                unpacking.finish(timeout_s=timeout_s, what=what)

    @contextlib.contextmanager
    def _connect(self, place: Place, own: Files, login: Login, has_flow: bool) -> Iterator[Client]:
        ssh, root, uid = self.nodes.ssh, place.root, place.uid
        ports = f"{place.port}, {place.flow_port}"
        script = shell.script(
            "upgrade/trials/sandbox/configure.sh", root=root, uid=uid, ports=ports
        )
        files = pack_files(make_files(own, place, login))
        self.nodes.run(self.node, script, "configuring a sandbox", stdin=files)
        script = shell.script(
            "upgrade/trials/sandbox/serve.sh", root=root, uid=uid, endpoint=place.endpoint
        )
        with (
            self._open_journal(place) as journal,
            ssh.pipe(self.node, script, stdin=True, timeout_s=SESSION_TIMEOUT_S) as pipe,
        ):
            yield Client(
                pipe,
                place,
                login,
                journal,
                deadline_factor=ssh.deadline_factor,
                scheduler_problem=find_scheduler_problem(own),
                has_flow=has_flow,
            )

    @contextlib.contextmanager
    def _open_journal(self, place: Place) -> Iterator[DatabaseJournal]:
        nodes, names = self.nodes, database.name_databases(self.nodes, place)
        nodes.copy_database(self.node, names.replica, names.migrated, timeout_s=LONG_TIMEOUT_S)
        served = nodes.open_database(self.node, names.replica)
        with served.session(timeout_s=SESSION_TIMEOUT_S) as session:
            yield DatabaseJournal.begin(session, names)
