"""Chooses the image for the configured version, and with it the desired state of the zone."""

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property

from onebaton.context.context import Context
from onebaton.core.config.packages import WEB_PACKAGES
from onebaton.core.errors import ConfigError, RefusedError, UnavailableError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.image import UNKNOWN_SCHEMA, Image, short_name
from onebaton.core.model.world import World
from onebaton.core.util.lists import list_changes
from onebaton.machines.image.inputs import list_inputs
from onebaton.machines.image.lock import ImageLockError
from onebaton.maintenance.backup.restore import restore_note
from onebaton.upgrade.rehearsal.rehearse import newest_rehearsal
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState
from onebaton.usecases.shared.target.locked import ImageLock
from onebaton.usecases.shared.target.revision import Revisions

DAY_S = 86400.0


class Target:
    """The choice is made once, on first use."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._revisions: Revisions | None = None
        self.lock = ImageLock(context)

    @cached_property
    def revoked(self) -> Mapping[str, str]:
        return read_revoked(self._context)

    @cached_property
    def image(self) -> Image:
        """The lock file's image, or the first candidate that the platform has.

        An unfinished change and a reviewed plan keep their image, whatever the file says. A rollout
        then compares the two (:mod:`onebaton.usecases.shared.target.outdated`).

        :raises RefusedError: if there is no such image.
        """
        context = self._context
        if (kept := self._find_kept()) is not None:
            return kept
        self.lock.refuse_channel()
        if self.lock.applies and context.options.image_digest is None:
            return self.lock.obtain()
        version, channel = context.config.image.version, context.config.image.channel
        for image in self.list_candidates():
            if image.platform == context.platform.kind and context.platform.image_present(image):
                return image
        if channel is not None:
            raise RefusedError(
                f"the image of the channel {channel} is not on this platform",
                resolution="See `onebaton images list`, and promote one that is.",
            )
        # A clone takes its images from its zone's catalogue.
        bake = replace(context.options, clone=None, version=version).command_line("bake")
        raise RefusedError(
            f"no image of OpenNebula {version} was baked", resolution=f"Bake it: {bake}"
        )

    def _find_kept(self) -> Image | None:
        context = self._context
        if not self.lock.path.exists():
            return None
        digest = context.options.image_digest or _find_unfinished(context)[0]
        image = context.catalogue.by_digest(digest) if digest else None
        if image is None or image.version != context.config.image.version:
            return None
        return image if context.platform.image_present(image) else None

    @cached_property
    def desired(self) -> DesiredState:
        """The desired state, with the revision that the zone has or is being rolled to."""
        digest, begun = self.image.digest, self._context.notes.rollout.load()
        own = [r.revision for r in self._context.definitions.load() if r.image_digest == digest]
        revision = begun.revision if begun and begun.digest == digest else max([0, *own])
        return replace(self.desire(self.image), revision=revision)

    def choose(self, world: World) -> DesiredState:
        """Return the desired state, with the revision that the repository describes."""
        return replace(self.desired, revision=self.compare(world).chosen)

    def compare(self, world: World) -> Revisions:
        self._revisions = self._revisions or Revisions(self._context, self.image, world)
        return self._revisions

    def record(self, world: World, *, has_steps: bool) -> None:
        """A rollout to the image begins. It needs the state's lock."""
        context, lock = self._context, self.lock
        if context.config.clone is not None:
            return
        if has_steps:
            running = [member.node.spec.image_digest for member in world.members if member.node]
            context.catalogue.note_rollout(self.image, running)
        # The plan's job has baked the image, and has written the file only in its own checkout.
        with contextlib.suppress(ImageLockError):
            if context.options.image_digest and lock.applies and lock.fitting is None:
                lock.write(self.image)

    def list_unbaked(self, image: Image) -> Sequence[str]:
        """The changes of the repository that an image lacks."""
        config, catalogue = self._context.config, self._context.catalogue
        if config.clone is not None or not (inputs := catalogue.inputs(image)):
            return ()
        try:
            return list_changes(inputs, list_inputs(config))
        except ConfigError as error:
            return error.details

    @property
    def is_held_by_cutover(self) -> bool:
        return _find_held_image(self._context) is not None

    @property
    def desired_or_unbaked(self) -> DesiredState:
        """As :attr:`desired`; without a baked image, with one whose digest is empty."""
        # A repair must not depend on the images' registry.
        with contextlib.suppress(RefusedError, UnavailableError):
            return self.desired
        settings, platform = self._context.config.image, self._context.platform.kind
        name, version = f"OpenNebula {settings.version}", settings.version
        return self.desire(
            Image(name, "", version, UNKNOWN_SCHEMA, platform, settings.base, "", "", "")
        )

    def desire(self, image: Image) -> DesiredState:
        context = self._context
        config, rehearsal = context.config, newest_rehearsal(context.store, image)
        return DesiredState(
            zone=config.zone.name,
            size=config.zone.size,
            strategy=config.rollout.strategy,
            image=image,
            slots={name: tuple(map(str, group)) for name, group in config.network.generations},
            gates=config.rollout.gates,
            oned=config.oned,
            preferred_timeout_ms=config.rollout.steered_election_timeout_ms,
            port=config.zone.port,
            cut=CutoverOptions(
                method=context.options.cut or config.rollout.cut,
                max_outage_s=config.rollout.max_outage_s,
                deadline_factor=config.deadline_factor,
                rehearsal_max_age_s=config.rollout.rehearsal_max_age_days * DAY_S,
                rehearsal=rehearsal,
                rehearsal_age_s=context.clock.now() - rehearsal.began_at if rehearsal else 0.0,
                accepted=context.accepted,
            ),
            revoked=self.revoked.get(image.digest, ""),
            role=config.zone.role,
            is_clone=config.clone is not None,
            syncs_hypervisors=config.syncs_drivers,
            has_web_interface=not WEB_PACKAGES.isdisjoint(config.image.packages),
        )

    def list_candidates(self) -> tuple[Image, ...]:
        """Without a lock file: images of the configured version, in the order to try them.

        An unfinished rollout, and a cut-over that leaves no room for a roll, keep their own image,
        whatever was baked or promoted since. Otherwise it is the channel's image, or the newest
        that was not revoked and has the repository's files. A reviewed plan names its image.
        """
        context = self._context
        if (planned := context.options.image_digest) is not None:
            return tuple(image for image in context.catalogue.list() if image.digest == planned)
        images = context.catalogue.find(context.config.image.version)
        begun, reason = _find_unfinished(context)
        if (channel := context.config.image.channel) is not None:
            promoted = _find_promoted(context, channel)
            images = (
                *(image for image in images if image.digest == promoted),
                *(image for image in images if image.digest == begun != promoted),
            )
        else:
            images = tuple(image for image in images if not context.catalogue.is_proposed(image))
        # After a revert, `bake` reuses an earlier image.
        usable = (image for image in images if image.digest not in self.revoked)
        fitting = next((image for image in usable if self._fits(image, images)), None)
        ordered = sorted(
            images, key=lambda i: (i.digest != begun, i.digest in self.revoked, i != fitting)
        )
        if images and ordered[0] != images[0]:
            if ordered[0].digest != begun and images[0].digest not in self.revoked:
                reason = "that one was baked from other files"
            elif ordered[0].digest != begun:
                reason = f"that one was revoked: {self.revoked[images[0].digest]}"
            context.reporter.note(f"using {ordered[0].short}, not {images[0].short}: {reason}")
        return tuple(ordered)

    def _fits(self, image: Image, candidates: Sequence[Image]) -> bool:
        if not self._context.catalogue.inputs(image):
            return image == candidates[0]
        return not self.list_unbaked(image)


def read_revoked(context: Context) -> Mapping[str, str]:
    """Why images must not be used, by digest."""
    return {digest: entry.reason for digest, entry in context.catalogue.revoked().items()}


def list_running_images(context: Context) -> list[Image]:
    digests = {node.spec.image_digest for node in context.platform.nodes()}
    return [image for image in context.catalogue.list() if image.digest in digests]


def find_present_image(context: Context, digest: str) -> Image | None:
    image = context.catalogue.by_digest(digest)
    return image if image is not None and context.platform.image_present(image) else None


def _find_unfinished(context: Context) -> tuple[str, str]:
    """Digest of the image of an unfinished change, and which change; both empty if none."""
    restore = restore_note(context.store).load()
    if restore is not None and restore.owns(context.platform.nodes()):
        return restore.image_digest, "a restore to it is unfinished"
    rollout = context.notes.rollout.load()
    if rollout is not None and any(
        node.spec.build == rollout.build for node in context.platform.nodes()
    ):
        return rollout.digest, "the rollout to it is unfinished"
    if (digest := _find_held_image(context)) is not None:
        return digest, "the cut-over to it is not final"
    return "", ""


def _find_held_image(context: Context) -> str | None:
    """Find the image of a cut-over that is not final.

    There is none if a roll beside its old servers is possible.
    """
    record, config = context.notes.cutover.load(), context.config
    if record is None or record.state is CutoverState.FINAL:
        return None
    has_room = config.zone.size > 1 and record.addresses.isdisjoint(config.network.places)
    return None if has_room and record.state is CutoverState.SERVED else record.image_digest


def _find_promoted(context: Context, channel: str) -> str:
    """Digest of the channel's image; RefusedError if it is not of the configured version."""
    held, version = context.catalogue.channel(channel), context.config.image.version
    if held is None or held.version != version:
        holds = f"holds {short_name(held.image)}, of {held.version}" if held else "holds no image"
        raise RefusedError(
            f"the channel {channel} {holds}, and image.version is {version}",
            resolution=f"Promote one: onebaton images promote IMAGE {channel}",
        )
    return held.digest
