"""The port ``Disks`` over ssh. Files travel by rsync, straight from machine to machine."""

import os
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from posixpath import dirname, normpath

from onebaton.localfiles.model import (
    Directory,
    DriverWork,
    Entry,
    Listing,
    Owner,
    Transfer,
    Usage,
    stem_of,
)
from onebaton.model.node import SshTarget
from onebaton.node.access.answers import parse_or_raise
from onebaton.node.access.script_errors import explain_failure
from onebaton.node.adapter import NodeAdapter
from onebaton.process import ProgramError
from onebaton.util.lists import group_rows, grouped
from onebaton.zone.api import vm_state

#: For a script that reads the names of all files, or the database's images.
LIST_TIMEOUT_S = 120.0
#: For one that deletes files, or waits until they are on the disk.
CHANGE_TIMEOUT_S = 1800.0
LOGS = "/var/log/one"
#: The podman module's ``remove-node.sh`` looks for it.
RELEASED = "/var/lib/one/.onebaton-released"
#: These transfer drivers do not move a stopped or undeployed VM to the front-end.
_KEEPS_NOTHING = ("shared", "qcow2", "fs_lvm", "dummy")
#: In these states a transfer driver may change a VM's directory, or its persistent images.
_TRANSFERRING = ("PROLOG_RESUME", "PROLOG_UNDEPLOY", "EPILOG", "HOTPLUG", "DISK_", "CLEANUP")
#: STATE of a VM, of an image, and of a marketplace app.
_ACTIVE, _USED_PERSISTENT, _APP_LOCKED = 3, "8", "2"
BAR_WIDTH = 20
#: A line of rsync: bytes, per cent, speed.
_PROGRESS = re.compile(r"([\d,]+) +(\d+)% +(\S+/s)")


@dataclass(frozen=True)
class SshDisks(NodeAdapter):
    def list_files(self, host: SshTarget, also: Collection[str] = (), token: str = "") -> Listing:
        script = self._script("localfiles/list.sh", also="\n".join(also), token=token)
        done = self.ssh.run(host, script, timeout_s=LIST_TIMEOUT_S, what="listing the datastores")
        return parse_or_raise(host.name, lambda: parse_listing(done.stdout))

    def find_own(self, host: SshTarget, paths: Collection[str]) -> frozenset[str]:
        if not paths:
            return frozenset()
        script, what = self._script("localfiles/find_own.sh"), "locating the datastores"
        return frozenset(self._run(host, script, what, stdin=_join(paths)).splitlines())

    def read_usage(self, host: SshTarget) -> Usage:
        script, what = self._script("localfiles/usage.sh"), "listing images and undeployed VMs"
        done = self.ssh.run(host, script, timeout_s=LIST_TIMEOUT_S, what=what)
        return parse_or_raise(host.name, lambda: parse_usage(done.stdout, host.address))

    def transfer(
        self,
        source: SshTarget,
        target: SshTarget,
        path: str,
        transfers: Sequence[Transfer],
        *,
        timeout_s: float,
    ) -> None:
        self._copy(source, target, path, [one.entry.name for one in transfers], timeout_s)
        rows = ((t.entry.version, t.entry.name, t.name, t.replaces, t.keep_as) for t in transfers)
        self._change(target, path, "install_entries", map("/".join, rows))

    def add_history(self, host: SshTarget, path: str, versions: Sequence[Entry]) -> None:
        self._change(host, path, "add_history", (f"{e.version}/{e.name}" for e in versions))

    def withdraw(self, host: SshTarget, path: str, entries: Sequence[Entry]) -> None:
        self._change(host, path, "withdraw", (f"{e.version}/{e.name}" for e in entries))

    def retire(self, host: SshTarget, path: str, entries: Sequence[Entry]) -> None:
        self._change(host, path, "retire", (f"{e.version}/{e.name}" for e in entries))

    def remove_spares(self, host: SshTarget, path: str, names: Sequence[str]) -> None:
        self._change(host, path, "remove_spares", names)

    def copy_logs(self, source: SshTarget, target: SshTarget) -> None:
        listing = self._script("localfiles/list_logs.sh")
        if names := self._run(source, listing, "listing the logs of VMs").split():
            self._copy(source, target, LOGS, names, CHANGE_TIMEOUT_S)
            script, what = self._script("localfiles/merge_logs.sh"), "merging the logs of VMs"
            self.ssh.run(target, script, timeout_s=CHANGE_TIMEOUT_S, what=what)

    def release(self, host: SshTarget) -> None:
        if self.config.podman_hosts:
            self._run(host, f"touch {RELEASED}", "releasing its volumes")

    def _change(self, host: SshTarget, path: str, action: str, lines: Iterable[str] = ()) -> None:
        script = self._script("localfiles/change.sh", action=action, directory=path)
        what = f"updating {path}"
        self.ssh.run(host, script, stdin=_join(lines), timeout_s=CHANGE_TIMEOUT_S, what=what)

    def _copy(
        self,
        source: SshTarget,
        target: SshTarget,
        path: str,
        names: Sequence[str],
        timeout_s: float,
    ) -> None:
        what = f"copying {path} from {source.name} to {target.name}"
        self.reporter.progress(what)
        self._change(target, path, "prepare")
        # An adopted machine opens the connection: its firewall may not know the nodes.
        caller, peer = (source, target) if target.identity else (target, source)
        script = self._script(
            "localfiles/copy.sh",
            directory=path,
            direction="send" if caller is source else "fetch",
            peer=peer.name,
            peer_keys=self._run(peer, "cat /etc/ssh/ssh_host_*_key.pub", "reading host keys"),
            address=self.ssh.resolve(peer.address),
            ssh_port=self.config.ssh.port,
        )
        with self.ssh.pipe(caller, script, stdin=True, timeout_s=timeout_s) as pipe:
            with suppress(BrokenPipeError), pipe.stdin:
                pipe.stdin.write(_join(names).encode())
            while output := os.read(pipe.stdout.fileno(), 1 << 16).decode("ascii", "replace"):
                for size, percent, speed in _PROGRESS.findall(output)[-1:]:
                    done = describe_progress(int(size.replace(",", "")), int(percent))
                    self.reporter.progress(f"{what}: {done}, {speed}")
            try:
                pipe.finish(timeout_s=30, what=what)
            except ProgramError as error:
                raise explain_failure(error.completed, caller, what) from None


def _join(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


def describe_progress(size: int, percent: int) -> str:
    bar = "#" * (BAR_WIDTH * percent // 100)
    return f"[{bar:.<{BAR_WIDTH}}] {percent} %, {size >> 20} MiB"


def parse_listing(output: str) -> Listing:
    """Read the output of ``list.sh``. A name is the last field, because it may contain tabs."""
    directories = {}
    for part in f"\n{output}".split("\ndirectory\t")[1:]:
        head, _, body = part.partition("\n")
        (kind, free, path), rows = head.split("\t", 2), _by_kind(body)
        entries = (row.split("\t", 2) for row in rows.get("entry", ()))
        history = (row.split("\t", 1) for row in rows.get("history", ()))
        directories[path] = Directory(
            is_own=kind == "own",
            entries={name: Entry(name, version, int(size)) for version, size, name in entries},
            history=frozenset(Entry(name, version) for version, name in history),
            spares=frozenset(rows.get("spare", ())),
            free_kib=int(free),
            token="".join(rows.get("token", ())),
        )
    rows = _by_kind(output)
    return Listing(
        directories, frozenset(rows["name"]), tuple(rows.get("shared", ())), "drivers" in rows
    )


def _by_kind(text: str) -> dict[str, list[str]]:
    return grouped(line.partition("\t")[::2] for line in text.split("\n"))


def parse_usage(output: str, address: str) -> Usage:
    """Read the output of ``usage.sh``, which ran on the machine at ``address``."""
    rows = group_rows(output)
    datastores = [(n, normpath(path), bridges) for n, path, bridges in rows.get("datastore", ())]
    paths = {number: path for number, path, _ in datastores}
    unbridged = {path for _, path, bridges in datastores if all(map(_is_local, bridges.split()))}
    owners = [
        Owner(f"image:{number}", name, normpath(source))
        for number, name, source in rows.get("image", ())
        if dirname(normpath(source)) in unbridged
    ]
    owners += _parse_vms(rows.get("vm", ()), paths)
    hosts = {
        address if _is_local(name) else name: frozenset(vms.split())
        for name, vms in rows.get("host", ())
    }
    arriving = frozenset(number for (number,) in rows.get("arriving", ()))
    moving = _parse_vms(rows.get("moving", ()), paths)
    return Usage({one.path: one for one in owners}, hosts, arriving, _parse_work(rows), moving)


def _parse_vms(rows: Sequence[Sequence[str]], paths: Mapping[str, str]) -> tuple[Owner, ...]:
    return tuple(
        Owner(f"vm:{number}", name, f"{paths[datastore]}/{number}")
        for number, name, datastore, driver in rows
        if datastore in paths and driver not in _KEEPS_NOTHING
    )


def _parse_work(rows: Mapping[str, Sequence[Sequence[str]]]) -> DriverWork:
    states = ((vm, vm_state(_ACTIVE, int(state)) or "") for vm, state in rows.get("active", ()))
    vms = {vm for vm, state in states if state.startswith(_TRANSFERRING)}
    sources = [
        source
        for state, source, users in rows.get("changing", ())
        if state != _USED_PERSISTENT or not vms.isdisjoint(users.split())
    ]
    apps = rows.get("app", ())
    return DriverWork(
        frozenset(vms | {stem_of(source) for source in sources if source}),
        is_creating=bool(vms or sources) or any(state == _APP_LOCKED for state, _ in apps),
        known=frozenset(stem_of(row[-1]) for row in (*apps, *rows.get("image", ()))),
    )


def _is_local(name: str) -> bool:
    return name in ("localhost", "::1") or name.startswith(("localhost.", "127."))
