"""Carries an operator's configuration changes over from an old node to new ones."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import ConfigError, RefusedError, StepFailedError
from onebaton.core.model.facts import ConfigChange
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.image import Image
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.archives import TIMEOUT_S, read_archive
from onebaton.machines.node.files import Files, pack_files, read_files
from onebaton.machines.node_files import hardware, inherited, onecfg, onecfg_review
from onebaton.machines.node_files.changes import (
    APPLIED,
    BASIS,
    IMAGE_ARCHIVE,
    TIME_ZONE,
    Edited,
    inherit,
    move_services,
    read_edited,
    unread,
)
from onebaton.machines.node_files.declared import mount
from onebaton.machines.node_files.edits import NodeEdits, has_edits_of
from onebaton.machines.node_files.overlay.check import OverlayCheck
from onebaton.machines.node_files.overlay.merge import Merge
from onebaton.machines.node_files.overlay.model import Applied, Overlay

ONECFG_TIMEOUT_S = 300.0


class NodeSources:
    """What the repository says of nodes. This one says nothing: they only inherit."""

    def find_overlay(self, _host: SshTarget, /) -> Overlay | None:
        """Return the node's overlay; ``None`` if it is to have that of its source."""
        return None

    def find_image(self, _host: SshTarget, /) -> Image | None:
        return None

    def list_wanted(self) -> Overlay:
        """The files of ``configuration.directory`` as they are now."""
        return {}

    def list_provided(self) -> Collection[str]:
        """The items of the inventory that nodes have from their own definitions."""
        return ()

    def reveal(self, name: str) -> str:
        raise ConfigError(
            f"configuration.secrets has no {name}, which the nodes' files refer to",
            resolution="Keep that secret until a rollout has removed the reference.",
        )


@dataclass(frozen=True)
class NodeChanges(NodeEdits):
    #: What this run has warned of already.
    warned: set[ConfigChange] = field(default_factory=set, kw_only=True)
    sources: NodeSources = field(default_factory=NodeSources, kw_only=True)

    def changed_configuration(self, host: SshTarget, image: bytes) -> tuple[ConfigChange, ...]:
        edited = self._parse(host.name, self.read_changes(host))
        fresh = parse_or_raise(host.name, lambda: read_files(image))
        migrated = onecfg.list_migrated(edited, fresh)
        changes = inherit(edited, fresh).changes
        kept = hardware.describe_kept(self.sources.list_wanted(), edited, onecfg.version_of(fresh))
        return (*(onecfg.preview(change, migrated) for change in changes), *kept)

    def inherit_configuration(
        self, source: SshTarget, targets: Sequence[SshTarget], *, accepted: Collection[str]
    ) -> None:
        try:
            archive = self.read_changes(source)
        except StepFailedError as error:
            if unread(error).blocks(accepted):
                raise
            self.reporter.warn(
                "nothing of /etc/one is carried over, and only declared file systems are mounted: "
                f"{error.message}"
            )
            return
        self.write_changes(archive, targets, accepted, source)

    def write_changes(
        self,
        archive: bytes,
        targets: Sequence[SshTarget],
        accepted: Collection[str],
        source: SshTarget | None = None,
    ) -> None:
        """Apply an archive of changes to the targets; ``source`` is ``None`` for a backup."""
        origin = source.name if source is not None else "the backup"
        edited = self._parse(origin, archive)
        self._mount(edited.mounts, targets, accepted)
        names = ", ".join(target.name for target in targets)
        script = f"cat {IMAGE_ARCHIVE}"
        image = read_archive(self.ssh, targets[0], script, f"reading the files of {names}")
        overlay = self.sources.find_overlay(targets[0])
        fresh = parse_or_raise(names, lambda: read_files(image))
        overlay = Applied.of(edited).overlay if overlay is None else overlay
        merge = Merge(overlay, origin, edited, fresh, accepted, self.config.clone is not None)
        # A node that only takes the place of another gets the edits as they are.
        if overlay != merge.applied.overlay:
            refuse_if_any(
                self.config.zone.name, [*merge.find_conflicts()], retry_command="onebaton plan"
            )
        defaults = hardware.list_undeclared(overlay, edited, onecfg.version_of(fresh))
        if source is not None:
            edited = self._migrate(edited, fresh, source, targets[0], accepted)
        found = inherit(edited, fresh, accepted)
        if lost := [change for change in found.changes if change.blocks(accepted)]:
            raise RefusedError(
                f"changed configuration files of {origin} conflict with the new image",
                details=[f"{change}: {change.conflict}" for change in lost],
                resolution="Make each change in a script of image.scripts and bake again, or "
                f"discard it: {offer_losses([change.path for change in lost])}",
                losses=[change.path for change in lost],
            )
        vip = self.config.zone.vips[0].address
        files = move_services(found.files, edited.addresses, vip)
        files = hardware.keep_hardware(files, fresh, defaults)
        files = merge.apply(files, self.sources.reveal)
        removed = [name for name in found.removed if name not in files]
        written = on_all(targets, lambda target: self._update(target, files, removed, fresh))
        OverlayCheck(self.ssh, self.config, self.reporter, self.clock).run(
            overlay, merge.changed, targets[0]
        )
        updated = {path for paths in written.values() for path in paths}
        updated -= {f"/{n}" for n in (APPLIED, *overlay, *merge.applied.overlay)}
        changes = {change.path: change for change in found.changes if not change.conflict}
        for path in sorted(updated):
            change = changes.get(path, f"{path}: using the image's version")
            self.reporter.note(f"carried over to {names}: {change}")

    def _update(
        self, target: SshTarget, files: Files, removed: Sequence[str], fresh: Files
    ) -> frozenset[str]:
        """Write what differs from the last time; returns those paths."""
        record = self._run(target, f"cat /{inherited.RECORD} 2>/dev/null || true", "reading a list")
        update = parse_or_raise(
            target.name, lambda: inherited.plan_update(record, files, removed, fresh)
        )
        if update.paths:
            own = {inherited.RECORD, TIME_ZONE, *BASIS.values()}
            replaced = self.read_named([target], {*update.files, *update.removed} - own)
            edits = {
                name: file
                for name, file in replaced.items()
                if not inherited.is_inherited(record, name, file)
                if not has_edits_of(name, fresh.get(name), file, update.files.get(name))
            }
            self.save_overwritten(target, edits)
            script = shell.script(
                "machines/node_files/write_configuration.sh",
                removed="\n".join(update.removed),
                needs_restart="yes" if update.needs_restart else "no",
            )
            what, archive = "writing configuration files", pack_files(update.files)
            self.ssh.run(target, script, stdin=archive, timeout_s=TIMEOUT_S, what=what)
        return update.paths

    def _migrate(
        self,
        edited: Edited,
        fresh: Files,
        source: SshTarget,
        target: SshTarget,
        accepted: Collection[str],
    ) -> Edited:
        migrated = onecfg.list_migrated(edited, fresh, accepted)
        if not migrated:
            return edited
        version = onecfg.version_of(fresh)
        what = f"migrating configuration files from {edited.version} to {version} with onecfg"
        self.reporter.progress(what)
        whole = read_files(read_archive(self.ssh, source, onecfg.PACK_SCRIPT, what))
        results = read_archive(
            self.ssh,
            target,
            shell.script("machines/node_files/onecfg.sh", old=edited.version, new=version),
            what,
            stdin=pack_files(onecfg.make_copies(whole, edited, migrated)),
            timeout_s=ONECFG_TIMEOUT_S,
        )
        review = onecfg_review.review(edited, migrated, read_files(results), fresh)
        for note in review.notes:
            if note not in self.warned:
                self.warned.add(note)
                self.reporter.warn(str(note))
        onecfg_review.refuse_losses(review, source.name, version, accepted)
        script, archive = (
            shell.script("machines/node_files/check_migrated.sh"),
            pack_files(review.files),
        )
        what = "checking the migrated configuration files"
        rejected = read_archive(self.ssh, target, script, what, stdin=archive)
        onecfg_review.refuse_invalid(review, rejected.decode())
        return review.edited

    def _mount(
        self, lines: Sequence[str], targets: Sequence[SshTarget], accepted: Collection[str]
    ) -> None:
        lines = [line for line in lines if not is_accepted(_item(line), accepted)]
        if lines:
            for target in targets:
                mount(self.ssh, target, lines)
                self.reporter.note(f"mounted on {target.name}: {', '.join(map(_place, lines))}")

    def _parse(self, origin: str, archive: bytes) -> Edited:
        """Read an archive. Mounts that the inventory names are left to it."""
        edited, fates = parse_or_raise(origin, lambda: read_edited(archive)), self.config.fates
        undecided = (line for line in edited.mounts if fates.fate_of(_item(line)) is None)
        mounts = tuple(m for m in undecided if _item(m) not in self.sources.list_provided())
        return replace(edited, mounts=mounts)


def _place(line: str) -> str:
    """A line of fstab(5) without its options, which may hold a password."""
    return " at ".join(line.split()[:2])


def _item(line: str) -> str:
    return f"mount:{line.split()[1]}"
