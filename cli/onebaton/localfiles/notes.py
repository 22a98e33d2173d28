"""What the state records about the files on the front-ends' own disks."""

from collections.abc import Collection

from onebaton.localfiles.model import Owner
from onebaton.model.node import SshTarget
from onebaton.ports import Store
from onebaton.state.store import Note

#: By the name of a machine: the paths of the VMs whose current files are being fetched from it,
#: while a user may resume an outdated copy on the leader.
AtRisk = dict[str, tuple[str, ...]]


class FileNotes:
    """:ivar owners: last seen on the leader's own disk, for when no database can be read."""

    def __init__(self, store: Store) -> None:
        self.owners = Note(
            store,
            tuple[Owner, ...],
            key="local-files.json",
            about="the list of VMs and images on the leader's own disk",
            resolution="Remove it, then run `onebaton recover`, which writes it again.",
        )
        self._at_risk = Note(
            store,
            AtRisk,
            key="outdated-disks.json",
            about="the list of outdated disks that are being replaced on the leader",
            resolution="Check that no VM has booted an outdated disk (docs/local-files.md), then "
            "remove it.",
        )

    def load_at_risk(self, source: SshTarget) -> set[str]:
        return {*(self._at_risk.load() or {}).get(source.name, ())}

    def save_at_risk(self, source: SshTarget, paths: Collection[str]) -> None:
        by_source = (self._at_risk.load() or {}) | {source.name: (*sorted(paths),)}
        self._at_risk.save({name: listed for name, listed in by_source.items() if listed})

    def forget(self) -> None:
        self.owners.forget()
        self._at_risk.forget()
