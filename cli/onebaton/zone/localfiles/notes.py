"""What the state records about the files on the front-ends' own disks."""

from collections.abc import Collection, Iterable

from onebaton.core.ports import Store
from onebaton.core.state.store import Note
from onebaton.zone.localfiles.model import Owner, SetAside

_REMEDY = "Remove it, then run `onebaton recover`, which writes it again."


class FileNotes:
    """Stores what was last seen, for use when a machine or the database cannot be read."""

    def __init__(self, store: Store) -> None:
        self._owners = Note(
            store,
            tuple[Owner, ...],
            key="local-files.json",
            about="the list of VMs and images on the leader's own disk",
            resolution=_REMEDY,
        )
        self._set_aside = Note(
            store,
            tuple[SetAside, ...],
            key="set-aside.json",
            about="the list of disks and images that are set aside",
            resolution=_REMEDY,
        )

    def load_owners(self) -> tuple[Owner, ...]:
        return self._owners.load() or ()

    def save_owners(self, owners: Collection[Owner]) -> None:
        if (*owners,) != self.load_owners():
            self._owners.save((*owners,))

    def load_set_aside(self, except_on: Collection[str] = ()) -> list[SetAside]:
        """Load the set-aside versions, except those on the machines named in ``except_on``."""
        return [one for one in self._set_aside.load() or () if one.machine not in except_on]

    def save_set_aside(self, versions: Iterable[SetAside]) -> None:
        ordered = sorted(versions, key=str)
        if ordered != self.load_set_aside():
            self._set_aside.save((*ordered,))

    def forget(self) -> None:
        self._owners.forget()
        self._set_aside.forget()
