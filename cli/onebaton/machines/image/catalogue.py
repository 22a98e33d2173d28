"""The image catalogue: baked images, their channels, and revocations.

Each entry is a JSON object under its own key. Each bake gets a new name, and its entry only
ever gains a registry. Channels and revocations are separate entries.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import datetime
from typing import TypeVar
from urllib.parse import quote

from onebaton.core.errors import RefusedError, UnreadableError, UsageError
from onebaton.core.model.image import UNKNOWN_SCHEMA, Image
from onebaton.core.model.node import Node
from onebaton.core.ports import Store
from onebaton.core.state.store import Note

T = TypeVar("T")

IMAGES = "images/"
CONFIGURATIONS = "configurations/"
PACKAGES = "packages/"
INPUTS = "inputs/"
PROPOSED = "proposed/"
#: The entries of one image, with their endings.
OF_AN_IMAGE = {
    IMAGES: "json",
    CONFIGURATIONS: "tar.gz",
    PACKAGES: "txt",
    INPUTS: "txt",
    PROPOSED: "txt",
}
#: The digests of the images that the last change of image has replaced.
PREVIOUS = "previous-images.txt"
CHANNELS = "channels/"
REVOKED = "revoked/"
#: The command that rewrites a damaged entry, by key prefix.
_REPAIR_COMMANDS = {IMAGES: "bake", CHANNELS: "promote", REVOKED: "revoke"}


@dataclass(frozen=True, slots=True)
class ImageRow(Image):
    channels: tuple[str, ...] = ()
    revoked: str | None = None


@dataclass(frozen=True, slots=True)
class ImageView:
    image: ImageRow
    present: bool
    nodes: tuple[str, ...]
    inputs: tuple[str, ...] = ()
    packages: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Channel:
    """A channel, e.g. ``production``, and its image's name; ``promoted_at`` is Unix time."""

    name: str
    image: str
    digest: str
    version: str
    promoted_at: float


@dataclass(frozen=True, slots=True)
class Revocation:
    """A revoked image, by name and digest; ``revoked_at`` is Unix time."""

    image: str
    digest: str
    reason: str
    revoked_at: float


@dataclass(frozen=True, slots=True)
class PackageRow:
    """A package whose version differs between two images; empty where it is absent."""

    package: str
    before: str
    now: str


def changed_packages(before: Mapping[str, str], now: Mapping[str, str]) -> tuple[PackageRow, ...]:
    return tuple(
        PackageRow(name, before.get(name, ""), now.get(name, ""))
        for name in sorted(before.keys() | now.keys())
        if before.get(name) != now.get(name)
    )


class Catalogue:
    """Images, channels and revocations in a store.

    Reading a damaged entry raises UnreadableError: skipping it could let a revoked image be used.
    """

    def __init__(self, store: Store) -> None:
        self._store = store

    def add(
        self, image: Image, configuration: bytes = b"", packages: Mapping[str, str] | None = None
    ) -> None:
        """Add a tested image, with its configuration archive and package versions."""
        if image.schema == UNKNOWN_SCHEMA:
            raise ValueError(f"the schema of {image.name} is not known")
        if configuration:
            self._store.write(_key(CONFIGURATIONS, image.name), configuration)
        if packages:
            lines = "".join(f"{name} {version}\n" for name, version in sorted(packages.items()))
            self._store.write(_key(PACKAGES, image.name), lines.encode())
        self._entry(Image, _key(IMAGES, image.name)).save(image)

    def configuration(self, image: Image) -> bytes | None:
        """Archive of an image's configuration files; ``None`` if it was baked without one."""
        return self._store.read(_key(CONFIGURATIONS, image.name))

    def packages(self, image: Image) -> Mapping[str, str]:
        """An image's package versions; empty if an earlier onebaton baked it."""
        lines = (self._store.read(_key(PACKAGES, image.name)) or b"").decode().splitlines()
        return dict(line.split(" ", 1) for line in lines)

    def inputs(self, image: Image) -> Sequence[str]:
        """See :mod:`onebaton.machines.image.inputs`; empty if an earlier onebaton baked it."""
        return (self._store.read(_key(INPUTS, image.name)) or b"").decode().splitlines()

    def add_inputs(self, image: Image, lines: Sequence[str]) -> None:
        self._store.write(_key(INPUTS, image.name), "\n".join(lines).encode())

    def propose(self, image: Image) -> None:
        """Until a rollout to it begins, only a lock file or a channel can choose this image.

        So the image of a rebake's pull request does not outlive that request.
        """
        self._store.write(_key(PROPOSED, image.name), b"")

    def is_proposed(self, image: Image) -> bool:
        return self._store.read(_key(PROPOSED, image.name)) is not None

    def note_rollout(self, image: Image, running: Collection[str]) -> None:
        """A rollout to an image begins, while nodes run the images of these digests."""
        if self.is_proposed(image):
            self._store.delete(_key(PROPOSED, image.name))
        if replaced := sorted({*running} - {image.digest}):
            self._store.write(PREVIOUS, "\n".join(replaced).encode())

    def previous(self) -> Sequence[str]:
        """The digests of the images that a revert would return to."""
        return (self._store.read(PREVIOUS) or b"").decode().split()

    def get(self, name: str) -> Image | None:
        return self._image(_key(IMAGES, name))

    def named(self, typed: str) -> Image:
        """Find an image by user input; raises UsageError unless exactly one matches.

        Accepts a version (its newest image), the full name, or a prefix of the short name
        (``6.10.5-9f3a``), the id (``9f3a``) or the digest.
        """
        if (exact := self.get(typed)) is not None:
            return exact
        images = self.list()
        matches = [image for image in images if image.version == typed][-1:]
        matches = matches or [
            image
            for image in images
            if typed and any(name.startswith(typed) for name in _aliases(image))
        ]
        if len(matches) == 1:
            return matches[0]
        if matches:
            raise UsageError(
                f"{typed!r} matches {len(matches)} images",
                details=[f"{i.short}, baked {i.built_at}" for i in matches],
                resolution="Type more of its name.",
            )
        raise UsageError(
            f"there is no image {typed!r}",
            resolution="List the images: onebaton images list",
        )

    def list(self) -> tuple[Image, ...]:
        """All images, oldest first."""
        images = [image for key in self._store.keys(IMAGES) if (image := self._image(key))]
        return tuple(sorted(images, key=lambda image: (image.built_at, image.name)))

    def find(self, version: str) -> tuple[Image, ...]:
        """List the images of an OpenNebula version, newest first."""
        return tuple(image for image in reversed(self.list()) if image.version == version)

    def by_digest(self, digest: str) -> Image | None:
        return next((image for image in reversed(self.list()) if image.digest == digest), None)

    def by_recipe(self, recipe_digest: str) -> tuple[Image, ...]:
        """List the images baked from this recipe, newest first."""
        return tuple(
            image for image in reversed(self.list()) if image.recipe_digest == recipe_digest
        )

    def remove(self, name: str) -> None:
        """Delist an image; no error if it is not listed."""
        for key in keys_of(name):
            self._store.delete(key)

    def channels(self) -> tuple[Channel, ...]:
        keys = self._store.keys(CHANNELS)
        return tuple(found for key in keys if (found := self._entry(Channel, key).load()))

    def channel(self, name: str) -> Channel | None:
        """Return a channel; ``None`` if no image was promoted to it."""
        return self._entry(Channel, _key(CHANNELS, name)).load()

    def promote(self, image: Image, channel: str, now: float) -> None:
        """Make an image the channel's current one; raises RefusedError if it was revoked."""
        revoked = self.revoked().get(image.digest)
        if revoked is not None:
            raise RefusedError(
                f"{image.short} was revoked",
                details=[revoked.reason],
                resolution="Promote another image; `onebaton images list` shows them.",
            )
        entry = Channel(channel, image.name, image.digest, image.version, now)
        self._entry(Channel, _key(CHANNELS, channel)).save(entry)

    def revoke(self, image: Image, reason: str, now: float) -> None:
        """Keep plans and rollouts from using an image."""
        entry = Revocation(image.name, image.digest, reason, now)
        self._entry(Revocation, _key(REVOKED, image.name)).save(entry)

    def reinstate(self, image: Image) -> None:
        """Undo a revocation; no error if there is none."""
        self._store.delete(_key(REVOKED, image.name))

    def revoked(self) -> Mapping[str, Revocation]:
        """Return revocations by digest: the same content under another name is revoked as well."""
        found = (self._entry(Revocation, key).load() for key in self._store.keys(REVOKED))
        return {entry.digest: entry for entry in found if entry is not None}

    def _image(self, key: str) -> Image | None:
        image = self._entry(Image, key).load()
        if image is not None and (problems := _problems(key, image)):
            raise UnreadableError(
                f"the entry {key} of the image catalogue cannot be read",
                details=problems,
                resolution=_remedy(key),
            )
        return image

    def _entry(self, kind: type[T], key: str) -> Note[T]:
        return Note(
            self._store,
            kind,
            key=key,
            field=None,
            about="the entry of the image catalogue",
            resolution=_remedy(key),
        )


def keys_of(name: str) -> list[str]:
    return [_key(kind, name) for kind in OF_AN_IMAGE]


def _aliases(image: Image) -> tuple[str, ...]:
    return image.short, image.short.rpartition("-")[2], image.digest.removeprefix("sha256:")


def _problems(key: str, image: Image) -> Sequence[str]:
    """List invalid values in an entry whose fields and types are already checked."""
    problems = []
    if _key(IMAGES, image.name) != key:
        problems.append(f"name: this is the entry of another image, {image.name}")
    texts = {**asdict(image), **asdict(image.schema)}
    del texts["registry"]
    problems += [f"{name}: must not be empty" for name, text in texts.items() if not text]
    try:
        has_zone = datetime.fromisoformat(image.built_at).tzinfo is not None
    except ValueError:
        has_zone = False
    if not has_zone:
        problems.append(f"built_at: {image.built_at!r} is not a time with a time zone")
    return problems


def _remedy(key: str) -> str:
    command = _REPAIR_COMMANDS[f"{key.partition('/')[0]}/"]
    return f"Restore the entry from a backup, or remove it and {command} the image again."


def _key(kind: str, name: str) -> str:
    return f"{kind}{quote(name, safe='')}.{OF_AN_IMAGE.get(kind, 'json')}"


@dataclass(frozen=True, slots=True)
class Pruning:
    """Which images may be removed, oldest first, and which stay, each with the reason."""

    going: tuple[Image, ...]
    staying: tuple[tuple[Image, str], ...]


def plan_pruning(
    images: Sequence[Image],
    *,
    nodes: Collection[Node],
    channels: Collection[Channel],
    revoked: Collection[str],
    underway: Mapping[str, str],
    keep: int,
) -> Pruning:
    """Decide which of ``images`` (oldest first) may be removed.

    :param revoked: digests; these images do not count among the newest.
    :param underway: further reasons for which images stay, by digest.
    :param keep: how many of each version's newest images stay even if unused.
    """
    newest: set[str] = set()
    for version in {image.version for image in images}:
        valid = [i for i in images if i.version == version and i.digest not in revoked]
        newest |= {image.name for image in valid[-keep:]} if keep else set()

    def reasons(image: Image) -> Iterator[str]:
        using = [
            n.spec.name
            for n in nodes
            if image.digest == n.spec.image_digest or image.name == n.spec.image
        ]
        if using:
            yield f"in use by {', '.join(sorted(using))}"
        for channel in channels:
            if image.digest == channel.digest or image.name == channel.image:
                yield f"in the channel {channel.name}"
        if image.digest in underway:
            yield underway[image.digest]
        if image.name in newest:
            yield f"among the newest of {image.version}"

    why = {image.name: "; ".join(reasons(image)) for image in images}
    return Pruning(
        tuple(image for image in images if not why[image.name]),
        tuple((image, why[image.name]) for image in images if why[image.name]),
    )
