"""Records what defines each node besides its image: its settings, and its overlay.

Nodes of one image are told apart by a *revision*. It is 0, unless they replace nodes of the same
image. No platform has a place for it, so it is kept with the state.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from functools import cached_property

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeSpec, SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Store
from onebaton.core.state.store import Note, digest_of
from onebaton.machines.definition.clones import fit_to_clone
from onebaton.machines.definition.settings import list_items, list_settings
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.node_files.inherit import NodeSources
from onebaton.machines.node_files.overlay.directory import read_overlay
from onebaton.machines.node_files.overlay.model import Entry, Overlay

OVERLAYS = "overlays/"
_REMEDY = "Restore the file from a copy, or move the whole state away: the nodes have a copy of it."


@dataclass(frozen=True, slots=True)
class Definition:
    settings: tuple[str, ...]
    overlay: Overlay


@dataclass(frozen=True, slots=True)
class NodeRecord:
    """It is written before the machine is created, and then has no ``instance`` yet.

    :param items: of the inventory, which the settings provide.
    :param overlay: its digest; empty if it has no file, and ``None`` if it is not known.
    :param predecessor: the instance that had the name then.
    """

    name: str
    image_digest: str
    revision: int
    settings: tuple[str, ...]
    items: tuple[str, ...]
    overlay: str | None
    instance: str = ""
    predecessor: str | None = None

    def describes(self, host: SshTarget) -> bool:
        is_new = not self.instance and host.identity != self.predecessor
        return host.name == self.name and (is_new or host.identity == self.instance)


def digest_overlay(overlay: Overlay) -> str:
    entries = {name: asdict(entry) for name, entry in overlay.items()}
    return digest_of(entries).removeprefix("sha256:")[:32] if entries else ""


def find_record(records: Iterable[NodeRecord], node: Node) -> NodeRecord | None:
    of_image = (one for one in records if one.image_digest == node.spec.image_digest)
    return next((one for one in of_image if one.describes(node.host)), None)


@dataclass
class Definitions(NodeSources):
    store: Store
    config: ClusterConfig
    read_secret: Callable[[SecretSource, str, bool], Secret]

    @cached_property
    def wanted(self) -> Definition:
        """What the repository describes; ConfigError if its files are invalid."""
        config, overlay = self.config, read_overlay(self.config.configuration)
        if config.clone is not None:
            addresses = dict.fromkeys(map(str, config.clone.vips), config.zone.vips[0].address)
            overlay = fit_to_clone(overlay, addresses)
        return Definition(list_settings(config), overlay)

    def list_wanted(self) -> Overlay:
        return self.wanted.overlay

    def load(self) -> tuple[NodeRecord, ...]:
        return self._note.load() or ()

    def read(self, record: NodeRecord | None) -> Definition | None:
        overlay = self._read_overlay(record.overlay) if record is not None else None
        return Definition(record.settings, overlay) if record and overlay is not None else None

    def announce(self, specs: Iterable[NodeSpec], nodes: Sequence[Node]) -> None:
        """Record the definitions of nodes before they are created.

        A node gets the overlay that others of its revision have.
        """
        records = self._match(nodes)
        instances = {node.spec.name: node.instance for node in nodes}
        coming = []
        for spec in specs:
            peers = [find_record(records, node) for node in nodes if node.spec.build == spec.build]
            known = next((peer.overlay for peer in peers if peer is not None), None)
            overlay = known if peers else self._keep_overlay(self.wanted.overlay)
            record = self._make_record(spec, list_settings(self.config), overlay)
            coming.append(replace(record, predecessor=instances.get(spec.name)))
        self._save([*records, *coming])

    def settle(self, nodes: Sequence[Node]) -> None:
        """Keep only what describes these nodes."""
        self._save(records := self._match(nodes))
        needed = {f"{OVERLAYS}{record.overlay}.json" for record in records}
        for key in {*self.store.keys(OVERLAYS)} - needed:
            self.store.delete(key)

    def record(self, node: Node, definition: Definition) -> None:
        overlay = self._keep_overlay(definition.overlay)
        record = self._make_record(node.spec, definition.settings, overlay)
        others = (other for other in self.load() if not other.describes(node.host))
        self._save([*others, replace(record, instance=node.instance)])

    def find_overlay(self, host: SshTarget, /) -> Overlay | None:
        record = self._find_record(host)
        return self._read_overlay(record.overlay) if record else None

    def find_image(self, host: SshTarget, /) -> Image | None:
        record = self._find_record(host)
        return Catalogue(self.store).by_digest(record.image_digest) if record else None

    def list_provided(self) -> Collection[str]:
        return {item for record in self.load() for item in record.items}

    def reveal(self, name: str) -> str:
        section = self.config.configuration
        if section is None or name not in section.secrets:
            return super().reveal(name)
        key, is_whole = f"configuration.secrets.{name}", name in section.secret_files
        return self.read_secret(section.secrets[name], key, is_whole).reveal()

    def _find_record(self, host: SshTarget) -> NodeRecord | None:
        return next((one for one in self.load() if one.describes(host)), None)

    def _make_record(
        self, spec: NodeSpec, settings: tuple[str, ...], overlay: str | None
    ) -> NodeRecord:
        items = list_items(self.config)
        return NodeRecord(spec.name, spec.image_digest, spec.revision, settings, items, overlay)

    def _match(self, nodes: Sequence[Node]) -> list[NodeRecord]:
        records = self.load()
        pairs = ((node, find_record(records, node)) for node in nodes)
        return [replace(r, instance=node.instance, predecessor=None) for node, r in pairs if r]

    def _save(self, records: Sequence[NodeRecord]) -> None:
        if not records:
            self._note.forget()
        elif {*records} != {*self.load()}:
            self._note.save(tuple(records))

    def _keep_overlay(self, overlay: Overlay) -> str:
        if digest := digest_overlay(overlay):
            self._overlay_note(digest).save(dict(overlay))
        return digest

    def _read_overlay(self, digest: str | None) -> Overlay | None:
        return self._overlay_note(digest).load() if digest else None if digest is None else {}

    def _overlay_note(self, digest: str) -> Note[dict[str, Entry]]:
        key, about = f"{OVERLAYS}{digest}.json", "the nodes' copy of configuration.directory"
        return Note(self.store, dict[str, Entry], key=key, about=about, resolution=_REMEDY)

    @property
    def _note(self) -> Note[tuple[NodeRecord, ...]]:
        kind, about = tuple[NodeRecord, ...], "the record of the nodes' settings"
        return Note(self.store, kind, key="definitions.json", about=about, resolution=_REMEDY)
