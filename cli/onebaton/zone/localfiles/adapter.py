"""The port ``Disks`` over ssh."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.supervisor.settings import HIDING_SCRIPT
from onebaton.zone.localfiles.manifest import INCOMING, parse_manifest, plan_copy, require_space
from onebaton.zone.localfiles.model import VISIBLE, Copy, Listing, Owner, Superseded
from onebaton.zone.localfiles.parsing import parse_listing, parse_moves, parse_stamps, parse_usage
from onebaton.zone.localfiles.streaming import Stream, Streaming, join_paths
from onebaton.zone.localfiles.usage import Move, Usage

#: Timeout of a script that reads the names of all files, or the database's images.
LIST_TIMEOUT_S = 120.0
#: Timeout of a script that deletes files, waits until they are on the disk, or reads all history
#: records.
CHANGE_TIMEOUT_S = 1800.0
#: History records of this age are read again, in case another leader's clock is behind.
OVERLAP_S = 600
LOGS = "/var/log/one"
#: The podman module's ``remove-node.sh`` looks for this file.
RELEASED = "/var/lib/one/.onebaton-released"


@dataclass(frozen=True)
class SshDisks(Streaming):
    #: For each machine: the history records that were read, and the time from which there may be
    #: unread ones.
    _history: dict[SshTarget, tuple[frozenset[str], int]] = field(default_factory=dict, init=False)

    def list_files(
        self,
        host: SshTarget,
        *,
        also: Collection[str] = (),
        places: Collection[str] = (),
        names: Collection[str] | None = None,
        token: str = "",
    ) -> Listing:
        script = self._script(
            "zone/localfiles/list.sh",
            also="\n".join(also),
            places="\n".join(places),
            token=token,
            is_partial="no" if names is None else "yes",
        )
        output = self._read(host, script, "listing the datastores", names or ())
        return parse_or_raise(host.name, lambda: parse_listing(host, output))

    def read_stamps(self, host: SshTarget, also: Collection[str] = ()) -> Mapping[str, str]:
        script = self._script("zone/localfiles/stamps.sh", also="\n".join(also), places="")
        return parse_stamps(self._read(host, script, "looking for changes in the datastores"))

    def find_own(self, host: SshTarget, paths: Collection[str]) -> frozenset[str]:
        if not paths:
            return frozenset()
        script = self._script("zone/localfiles/find_own.sh")
        return frozenset(self._read(host, script, "locating the datastores", paths).splitlines())

    def find_outside(self, host: SshTarget, images: Mapping[Owner, str]) -> dict[Owner, str]:
        lines = [f"{directory}\t{image.path}" for image, directory in images.items()]
        found = self._ask_about_images(host, self._script("zone/localfiles/outside.sh"), lines)
        return {image: found[image.path] for image in images if image.path in found}

    def read_times(self, host: SshTarget, files: Collection[str]) -> dict[str, float]:
        found = self._ask_about_images(host, self._script("zone/localfiles/times.sh"), files)
        return {file: float(time) for file, time in found.items()}

    def _ask_about_images(
        self, host: SshTarget, script: str, lines: Collection[str]
    ) -> dict[str, str]:
        if not lines:
            return {}
        rows = self._read(host, script, "locating the images", lines).splitlines()
        return parse_or_raise(host.name, lambda: dict(row.split("\t") for row in rows))

    def read_usage(self, host: SshTarget, names: Collection[str] | None = None) -> Usage:
        numbers = [name for name in names or () if name.isascii() and name.isdecimal()]
        chosen = "1 = 1" if names is None else f"oid IN ({', '.join(['-1', *numbers])})"
        script = self._script("zone/localfiles/usage.sh")
        output = self._read(host, script, "listing images and undeployed VMs", [chosen])
        return parse_or_raise(host.name, lambda: parse_usage(output, host.address))

    def read_moves(self, host: SshTarget) -> Mapping[str, Move]:
        known, since = self._history.get(host, (frozenset(), 1))
        what = "reading the history of the VMs"
        self.reporter.progress(f"{what} on {host.name}")
        script = self._script("zone/localfiles/moves.sh", since=since)
        output = self.ssh.run(host, script, timeout_s=CHANGE_TIMEOUT_S, what=what).stdout

        def parse() -> Mapping[str, Move]:
            now, *lines = output.splitlines()
            self._history[host] = known.union(lines), int(now) - OVERLAP_S
            return parse_moves(self._history[host][0])

        return parse_or_raise(host.name, parse)

    def send(self, copies: Sequence[Copy], target: SshTarget, *, timeout_s: float) -> list[Copy]:
        arrived = []
        for (_, directory, _), batch in _by_place(copies).items():
            self._fill_incoming(batch, target, timeout_s)
            incoming = [Copy(target, directory, replace(c.entry, place=INCOMING)) for c in batch]
            arrived += self._rename("receive", incoming)
        return arrived

    def _fill_incoming(self, batch: Sequence[Copy], target: SshTarget, timeout_s: float) -> None:
        source, directory, place = batch[0].host, batch[0].directory, batch[0].entry.place
        names = [copy.entry.name for copy in batch]
        script = self._script("zone/localfiles/manifest.sh", directory=f"{directory}/{place}")
        wanted = parse_manifest(self._read(source, script, "listing the files to copy", names))
        free, *rows = self._change(target, directory, "list_present", _join(names)).splitlines()
        present = {at: parse_manifest(line) for at, line in (row.split("\t") for row in rows)}
        plan = plan_copy(wanted, present)
        require_space(
            source.name, target, directory, written_kib=plan.written_kib, free_kib=int(free)
        )
        if plan.discard:
            self._change(target, directory, "discard_incoming", join_paths(plan.discard))
        for at, paths in plan.reuse.items():
            self.reporter.progress(f"reusing the unchanged files of {directory} on {target.name}")
            self._change(target, directory, "reuse", join_paths(paths), at, timeout_s=timeout_s)
        bases = [at for at, files in present.items() if files and at != INCOMING]
        for tool, paths in plan.send.items():
            size_kib = sum(wanted[path].allocated_kib for path in paths)
            stream = Stream(source, target, directory, place, tool, paths, size_kib, bases)
            self._stream(stream, timeout_s)

    def hide(self, copies: Sequence[Copy], *, is_follower: bool = False) -> list[Copy]:
        return self._rename("hide_on_follower" if is_follower else "hide", copies)

    def put_in_use(self, copies: Sequence[Copy]) -> list[Copy]:
        return self._rename("put_in_use", copies)

    def remove(self, copies: Sequence[Copy]) -> list[Copy]:
        return self._rename("remove", copies)

    def add_superseded(self, host: SshTarget, path: str, versions: Superseded) -> None:
        lines = (f"{until}\t{version}\t{name}" for (name, version), until in versions.items())
        self._change(host, path, "supersede", _join(lines))

    def hide_after_failover(self, host: SshTarget) -> None:
        script = self._script("zone/localfiles/hide_after_failover.sh", also="", places="")
        new = f"{HIDING_SCRIPT}.new"
        install = f"cat > {new}; sync {new}; mv {new} {HIDING_SCRIPT}"
        self._run(host, install, "installing the script that hides its disks", stdin=script)

    def copy_logs(self, source: SshTarget, target: SshTarget) -> None:
        listing = self._script("zone/localfiles/list_logs.sh")
        if names := self._run(source, listing, "listing the logs of VMs").encode().split():
            self._change(target, LOGS, "discard_incoming", join_paths(names))
            stream = Stream(source, target, LOGS, VISIBLE, "rsync", names, bases=[VISIBLE])
            self._stream(stream, CHANGE_TIMEOUT_S)
            script, what = self._script("zone/localfiles/merge_logs.sh"), "merging the logs of VMs"
            self.ssh.run(target, script, timeout_s=CHANGE_TIMEOUT_S, what=what)

    def release(self, host: SshTarget) -> None:
        if self.config.podman_hosts:
            self._run(host, f"touch {RELEASED}", "releasing its volumes")

    def _read(self, host: SshTarget, script: str, what: str, lines: Iterable[str] = ()) -> str:
        stdin = _join(lines)
        return self.ssh.run(host, script, stdin=stdin, timeout_s=LIST_TIMEOUT_S, what=what).stdout

    def _rename(self, action: str, copies: Sequence[Copy]) -> list[Copy]:
        """Call a function of ``renames.sh``; returns the copies that it has moved."""
        moved = []
        for (host, directory, place), batch in _by_place(copies).items():
            entries = {copy.entry.name: copy.entry for copy in batch}
            lines = _join(f"{e.written}\t{e.version}\t{e.name}" for e in entries.values())
            for row in filter(
                None, self._change(host, directory, action, lines, place).split("\n")
            ):
                new_place, name = row.split("\t", 1)
                moved.append(Copy(host, directory, replace(entries[name], place=new_place)))
        return moved

    def _change(
        self,
        host: SshTarget,
        path: str,
        action: str,
        stdin: str | bytes,
        place: str = VISIBLE,
        *,
        timeout_s: float = CHANGE_TIMEOUT_S,
    ) -> str:
        script = self._script(
            "zone/localfiles/change.sh", action=action, place=place, directory=path
        )
        what = f"updating {path}"
        return self.ssh.run(host, script, stdin=stdin, timeout_s=timeout_s, what=what).stdout


def _by_place(copies: Iterable[Copy]) -> dict[tuple[SshTarget, str, str], list[Copy]]:
    return grouped(((copy.host, copy.directory, copy.entry.place), copy) for copy in copies)


def _join(lines: Iterable[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
