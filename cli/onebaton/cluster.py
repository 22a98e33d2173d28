"""One cluster's configuration, the command line's options, and the connections made from both.

A connection is made when it is first used. Commands import this module only when they have work to
do, so that ``--help`` and usage errors do not wait for slow libraries.
"""

from __future__ import annotations

import contextlib
import shlex
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING

from onebaton.config import schema
from onebaton.config.load import load
from onebaton.config.schema import ClusterConfig, Cut, S3Config, Stage
from onebaton.config.types import SecretSource, secrets_in
from onebaton.errors import OnebatonError, RefusedError, UnavailableError, UsageError
from onebaton.image.catalogue import Catalogue
from onebaton.model import (
    MACHINES,
    UNKNOWN_SCHEMA,
    ConfigChange,
    CutoverPhase,
    CutoverRecord,
    Image,
    NodeState,
    RaftHook,
    Secret,
    SshTarget,
    Undecided,
    Unknown,
    World,
    machine_of,
    short_name,
)
from onebaton.node.configuration import unread
from onebaton.node.facts import Examiner
from onebaton.node.frontend import SshFrontEnds
from onebaton.node.hypervisors import SshHypervisors
from onebaton.node.oned_conf import hook_of
from onebaton.node.seed import Seeding
from onebaton.node.seed_pipes import SeedByPipes
from onebaton.node.seed_s3 import S3Passage, SeedInParts
from onebaton.node.ssh import Ssh
from onebaton.platform.podman import PodmanPlatform
from onebaton.platform.podman_images import Podman
from onebaton.ports import Hypervisors, Platform, Reporter, StandBy, Store, ZoneApi
from onebaton.rollout import progress
from onebaton.rollout.progress import PendingChanges, RolloutRecord
from onebaton.rollout.situation import CutoverOptions, DesiredState, Replacement, Situation
from onebaton.rollout.stage_progress import Progress, progress_of
from onebaton.rollout.steps.step import StepContext
from onebaton.state.journal import current_step
from onebaton.state.lock import holder
from onebaton.state.secrets import keep_from_programs, resolve
from onebaton.state.store import DirectoryStore, Note
from onebaton.zone.api import OneZone, session_of
from onebaton.zone.observe import Observer, observe_nodes

if TYPE_CHECKING:
    from onebaton.backup.restic import Restic
    from onebaton.cloud.guard import Cloud, CloudGuard
    from onebaton.cutover.new_nodes import NewNodes
    from onebaton.cutover.trial_copy import Migrations
    from onebaton.health.checkup import Checkup
    from onebaton.platform.module import ModulePlatform
    from onebaton.platform.terraform import S3Backend

DAY_S = 86400.0
#: Commands that take ``--accept-loss``, besides those that roll.
MAY_LOSE = (
    "plan",
    "rehearse",
    "rollback",
    "restore",
    "replace",
    "unpark",
    "abort",
    "verify",
    "finalize",
)


@dataclass(frozen=True, slots=True)
class Options:
    """What the command line says; ``commands/options.py`` describes most of it.

    :param accepted: tables that may lose rows, and files whose changes may be lost.
    :param image_digest: the only image to use, as a plan names it.
    """

    config: Path
    reporter: Reporter
    version: str | None = None
    state: str | None = None
    break_lock: bool = False
    cut: Cut | None = None
    accepted: tuple[str, ...] = ()
    clone: str | None = None
    plan: Path | None = None
    image_digest: str | None = None
    until: Stage | None = None

    def again(self, command: str) -> str:
        """The command line that runs ``command`` with these options, as far as it takes them."""
        rolls = command in ("rollout", "continue")
        by_plan = rolls and self.plan is not None
        words = ["onebaton", *command.split(), "--config", str(self.config)]
        if self.clone is not None and not command.startswith("clone "):
            words += ["--clone", self.clone]
        if by_plan:
            words += ["--plan", str(self.plan)]
        elif self.version is not None:
            words += ["--version", self.version]
        if self.state is not None:
            words += ["--state", self.state]
        if self.cut is not None and (rolls or command == "plan") and not by_plan:
            words += ["--cut", self.cut]
        if (rolls or command.partition(" ")[0] in MAY_LOSE) and not by_plan:
            for table in self.accepted:
                words += ["--accept-loss", table]
        if self.until is not None and rolls:
            words += ["--until", self.until]
        return shlex.join(words)


class SystemClock:
    """The port ``Clock`` on this machine's time."""

    now = staticmethod(time.time)
    monotonic = staticmethod(time.monotonic)
    sleep = staticmethod(time.sleep)


class Cluster:
    def __init__(self, options: Options, closing: contextlib.ExitStack) -> None:
        self.options = options
        self.clock = SystemClock()
        self.reporter = options.reporter
        self.config: ClusterConfig = load(
            options.config, version=options.version, state=options.state, warn=self.reporter.warn
        )
        if options.clone is not None:
            from onebaton.clone.clone import CONFIG_FILE

            own = self.clone_folder(options.clone) / CONFIG_FILE
            if not own.is_file():
                raise UsageError(
                    f"there is no clone {options.clone!r} here",
                    resolution="See which there are: onebaton clone list",
                )
            self.config = load(own, version=options.version)
        keep_from_programs(*dict(secrets_in(self.config)).values())
        #: Folder of what stays on this machine.
        self.local = self.config.local_directory
        self._closing = closing

    def clone_folder(self, clone: str) -> Path:
        """Where a clone of this zone keeps what stays on this machine."""
        return self.config.local_directory / "clones" / clone

    @cached_property
    def store(self) -> Store:
        """Journal, lock and reports; the image catalogue, unless this is a clone."""
        return open_store(self.config.state, self.config.s3)

    @cached_property
    def images(self) -> Store:
        """The store of the image catalogue; a clone uses that of its zone."""
        clone = self.config.clone
        if clone is None:
            return self.store
        return open_store(clone.images, self.config.s3)

    def place(self, key: str) -> str:
        """Where people find what the store has under a key."""
        return f"{self.config.state}/{key}"

    @cached_property
    def cutover_note(self) -> Note[CutoverRecord]:
        """The record of the last cut-over."""
        return progress.cutover_note(self.store)

    @cached_property
    def rollout_note(self) -> Note[RolloutRecord]:
        """The note of a rollout that is under way."""
        return progress.rollout_note(self.store)

    @cached_property
    def stage_progress(self) -> Note[Progress]:
        return progress_of(self.store)

    @cached_property
    def machines(self) -> Note[tuple[SshTarget, ...]]:
        """The zone's machines as they were seen last, on this machine."""
        return Note(
            DirectoryStore(self.local),
            tuple[SshTarget, ...],
            key=MACHINES,
            about="the list of machines seen last",
            resolution="Remove it: the next command writes it again.",
        )

    @cached_property
    def replacement(self) -> Note[Replacement]:
        """The note of a machine that is being replaced."""
        return progress.replacement_note(self.store)

    def forget_rollout(self) -> None:
        """Remove the notes of a rollout that has ended."""
        self.rollout_note.forget()
        self.stage_progress.forget()

    def forget_changes(self) -> None:
        """Remove the notes of all changes that were begun in a generation that is gone."""
        self.forget_rollout()
        self.replacement.forget()
        self.cutover_note.forget()

    @property
    def under_way(self) -> PendingChanges:
        """What was begun and not finished, and the run that holds the lock."""
        owner = holder(self.store)
        run = ""
        if owner is not None:
            step = current_step(self.store, since=owner.at)
            run = f"{owner}, at the step: {step}" if step else str(owner)
            if not owner.is_here:
                run += "; if it died there, the same command with --break-lock goes on"
        return PendingChanges(self.rollout_note.load(), self.replacement.load(), run)

    @cached_property
    def catalogue(self) -> Catalogue:
        return Catalogue(self.images)

    @cached_property
    def revoked(self) -> Mapping[str, str]:
        """Why images must not be used any more, by digest."""
        return {digest: entry.reason for digest, entry in self.catalogue.revoked().items()}

    @cached_property
    def password(self) -> Secret:
        """The password of the user that talks to ``oned``."""
        source = self.config.zone.credentials.password
        return self._secret(source, "zone.credentials.password")

    @property
    def repository_login(self) -> Secret | None:
        source = self.config.image.repository.login
        return self._secret(source, "image.repository.login") if source is not None else None

    def _secret(self, source: SecretSource, key: str) -> Secret:
        return resolve(source, key=key, reporter=self.reporter, aws=self.config.secrets)

    @cached_property
    def api(self) -> ZoneApi:
        return self.bounded_api(5.0)

    def bounded_api(self, timeout_s: float, *, connect_timeout_s: float = 2.0) -> ZoneApi:
        """The zone's XML-RPC with another deadline for each call."""
        session = session_of(self.config.zone.credentials.user, self.password)
        return OneZone(
            session,
            zone_id=self.config.zone.id,
            timeout_s=timeout_s,
            connect_timeout_s=min(connect_timeout_s, timeout_s),
        )

    @cached_property
    def platform(self) -> Platform:
        settings = self.config.platform
        if isinstance(settings, schema.AwsConfig):
            return _aws(self, settings)
        if isinstance(settings, schema.PodmanConfig):
            return _podman(self, settings)
        return make_module_platform(self, settings)

    @cached_property
    def ssh(self) -> Ssh:
        ssh = Ssh(
            self.config.ssh,
            known_hosts=self.local / "known_hosts",
            host_key=self.platform.host_key,
        )
        return self._closing.enter_context(ssh)

    @cached_property
    def examiner(self) -> Examiner:
        return Examiner(self.ssh, self.config, self.clock)

    @cached_property
    def _new_nodes(self) -> NewNodes:
        from onebaton.cutover.new_nodes import NewNodes

        return NewNodes(
            self.ssh,
            database=self.config.database,
            vips=" ".join(vip.address for vip in self.config.zone.vips),
            port=self.config.zone.port,
            ssh_port=self.config.ssh.port,
        )

    @cached_property
    def migrations(self) -> Migrations:
        from onebaton.cutover.trial_copy import Migrations

        return Migrations(self._new_nodes)

    @cached_property
    def standby(self) -> StandBy:
        from onebaton.cutover.standby import SshStandBy

        record = self.cutover_note.load()
        # A cut-over that was begun goes on with what was accepted for it.
        begun = record is not None and record.phase is CutoverPhase.CUTTING
        accepted = record.accepted if record is not None and begun else ()
        return SshStandBy(
            self._new_nodes,
            session=lambda: session_of(self.config.zone.credentials.user, self.password),
            warn=self.reporter.warn,
            accepted={*self.options.accepted, *accepted},
        )

    @cached_property
    def frontends(self) -> SshFrontEnds:
        source = self.config.database.password
        return SshFrontEnds(
            self.ssh,
            self.config,
            password=self._secret(source, "database.password") if source is not None else None,
            seeding=self.seeding,
            reporter=self.reporter,
            clock=self.clock,
        )

    @cached_property
    def hypervisors(self) -> Hypervisors:
        return SshHypervisors(self.ssh, self.config.database.name, self.config.zone.port)

    @cached_property
    def cloud(self) -> Cloud:
        from onebaton.cloud.compare import SshCloud
        from onebaton.cloud.probe import Probe

        session = session_of(self.config.zone.credentials.user, self.password)
        api = OneZone(session, zone_id=self.config.zone.id, timeout_s=60.0)
        return SshCloud(Probe(self.ssh, self.config), api, self.options.accepted)

    def guard_cloud(self, command: str) -> CloudGuard | None:
        """The checks of the cloud; ``None`` for a clone, which must not reach the hypervisors."""
        from onebaton.cloud.baseline import baselines
        from onebaton.cloud.guard import CloudGuard

        if self.config.clone is not None:
            return None
        return CloudGuard(self.cloud, self.ctx, baselines(self.store), self.options.again(command))

    def find_undecided(self, world: World) -> tuple[Undecided, ...]:
        """What the servers have and new nodes would lack, although nobody decided that."""
        from onebaton.adoption.inventory import review, review_image, take

        if self.config.clone is not None:
            return ()
        members = sorted(world.members, key=lambda member: not member.is_leader)
        hosts = [member.host for member in members if member.facts is not None]
        desired, is_baked = self.desired_or_unbaked
        files = self.catalogue.configuration(desired.image) if is_baked else None
        of_image = review_image(self.config, files, tuple(host.name for host in hosts))
        return (*review(take(self.ssh, hosts), self.config), *of_image)

    @cached_property
    def seeding(self) -> Seeding:
        """How a database is copied from one node to others."""
        if self.config.seed.via == "s3":
            from onebaton.state.aws_session import S3Service

            passage = S3Passage(S3Service(self.config.seed_place, self.config.s3))
            return SeedInParts(self.ssh, self.reporter, passage)
        return SeedByPipes(self.ssh, self.reporter)

    @property
    def backup_settings(self) -> schema.BackupConfig:
        """The section ``backup``; RefusedError if there is none."""
        if self.config.backup is None:
            raise RefusedError(
                "no place for backups is configured",
                resolution=f"Name one in the section `backup` of {self.options.config}: "
                "docs/backups.md shows how.",
            )
        return self.config.backup

    @cached_property
    def backups(self) -> Restic:
        """The repository of the zone's backups."""
        from onebaton.backup.restic import Restic, locate

        settings = self.backup_settings
        return Restic(
            locate(settings.repository, self.options.config.absolute().parent, self.reporter),
            self._secret(settings.password, "backup.password"),
            zone=self.config.zone.name,
            cache=self.local / "restic",
            reporter=self.reporter,
        )

    @cached_property
    def image(self) -> Image:
        """The image to use for the configured version; RefusedError if there is none."""
        return choose_image(self)

    @cached_property
    def desired(self) -> DesiredState:
        return self._wanting(self.image)

    @property
    def desired_or_unbaked(self) -> tuple[DesiredState, bool]:
        """As :attr:`desired`, but also without a baked image; and whether there is one."""
        with contextlib.suppress(RefusedError):
            return self.desired, True
        version = self.config.image.version
        unbaked = Image(
            name=f"OpenNebula {version}",
            digest="",
            version=version,
            schema=UNKNOWN_SCHEMA,
            platform=self.platform.kind,
            base=self.config.image.base,
            recipe_digest="",
            built_at="",
            packer_version="",
        )
        return self._wanting(unbaked), False

    def _wanting(self, image: Image) -> DesiredState:
        from onebaton.cutover.rehearse import newest_rehearsal

        config, rehearsal = self.config, newest_rehearsal(self.store, image)
        age_s = self.clock.now() - rehearsal.began_at if rehearsal is not None else 0.0
        return DesiredState(
            zone=config.zone.name,
            size=config.zone.size,
            strategy=config.rollout.strategy,
            image=image,
            slots={
                name: tuple(str(address) for address in addresses)
                for name, addresses in config.network.generations
            },
            gates=config.rollout.gates,
            oned=config.oned,
            steered_timeout_ms=config.rollout.steered_election_timeout_ms,
            port=config.zone.port,
            cut=CutoverOptions(
                way=self.options.cut or config.rollout.cut,
                max_outage_s=config.rollout.max_outage_s,
                rehearsal_max_age_s=config.rollout.rehearsal_max_age_days * DAY_S,
                rehearsal=rehearsal,
                rehearsal_age_s=age_s,
                accepted=frozenset(self.options.accepted),
            ),
            revoked=self.revoked.get(image.digest, ""),
            # The hosts in a clone's database are those of the zone that it copies.
            syncs_hypervisors=config.rollout.hypervisors.sync and config.clone is None,
        )

    @cached_property
    def ctx(self) -> StepContext:
        config = self.config
        return StepContext(
            api=self.api,
            frontends=self.frontends,
            platform=self.platform,
            clock=self.clock,
            reporter=self.reporter,
            observe=self.look,
            vips=config.zone.vips,
            port=config.zone.port,
            credentials=lambda: (config.zone.credentials.user, self.password),
            oned=config.oned,
            steered_timeout_ms=config.rollout.steered_election_timeout_ms,
            timeouts=config.rollout.timeouts,
            gates=config.rollout.gates,
            standby=self.standby,
            cutover_note=self.cutover_note,
            database=config.database.name,
            accepted=frozenset(self.options.accepted),
            max_outage_s=config.rollout.max_outage_s,
        )

    def collect_checkup(self, world: World, *, window_s: float) -> Checkup:
        """Read what the doctor judges besides ``world``, over ``window_s`` seconds."""
        from onebaton.health.checkup import collect_checkup

        return collect_checkup(
            self.api,
            self.examiner.examine,
            world,
            clock=self.clock,
            window_s=window_s,
            compare=partial(self.changed_configuration, world),
            take_inventory=partial(self.find_undecided, world),
        )

    def changed_configuration(self, world: World) -> tuple[ConfigChange, ...] | Unknown:
        """What an operator changed in the files of the machine that new nodes are seeded from.

        :returns: a text says why it is unknown whether the changes fit the wanted image.
        """
        desired, is_baked = self.desired_or_unbaked
        source = Situation(desired, world).source
        if source is None or not is_baked:
            return Unknown("there is no image yet" if source else "there is no server to look at")
        files = self.catalogue.configuration(desired.image)
        if files is None:
            short = desired.image.short
            return Unknown(f"{short} was baked by an earlier onebaton: bake again with --force")
        try:
            return self.frontends.changed_configuration(source.host, files)
        except OnebatonError as error:
            return (unread(error),)

    def require_no_clone(self, what: str) -> None:
        """Raise ``RefusedError`` for a clone: ``what`` (a plural) belong to the zone it copies."""
        clone = self.config.clone
        if clone is not None:
            raise RefusedError(
                f"{self.config.zone.name} is a clone, and {what} are {clone.of}'s",
                resolution=f"Name the cluster.yaml of {clone.of} (--config).",
            )

    def endpoint(self, address: str) -> str:
        return f"http://{address}:{self.config.zone.port}/RPC2"

    @property
    def vip_endpoint(self) -> str:
        return self.endpoint(self.config.zone.vips[0].address)

    @property
    def monitored_and_hook(self) -> tuple[str, RaftHook]:
        """Where hypervisors send their monitoring, and how a leader takes the virtual IPs."""
        return self.config.zone.monitored_at, hook_of(self.config, "leader")

    @property
    def known_endpoints(self) -> tuple[str, ...]:
        """Endpoints to ask for the zone, in order; the last are noted of an unfinished rollout."""
        addresses = [str(a) for _, group in self.config.network.generations for a in group]
        goal = self.rollout_note.load()
        noted = goal.endpoints if goal is not None else ()
        return (self.vip_endpoint, *map(self.endpoint, addresses), *noted)

    def observe(self) -> World:
        """A fresh observation, with the rate of log records that a plan's forecast needs.

        :raises UnavailableError: if no server answers at any known address.
        """
        return self.look(rate_interval_s=0.5)

    def look(self, *, rate_interval_s: float = 0.0, for_rollback: bool = False) -> World:
        """As :meth:`observe`, but without measuring the rate, which takes time.

        :param for_rollback: see :class:`~onebaton.zone.observe.Observer`.
        """
        world = replace(self._observer(rate_interval_s), for_rollback=for_rollback).look()
        self._require_no_others(world)
        seen = tuple(
            dict.fromkeys([*(m.host for m in world.members), *(n.host for n in world.nodes)])
        )
        with contextlib.suppress(OnebatonError):
            if self.machines.load() != seen:
                self.machines.save(seen)
        # OpenNebula calls every first zone "OpenNebula": people know it by the configured name.
        return replace(world, zone=replace(world.zone, name=self.config.zone.name))

    def _observer(self, rate_interval_s: float) -> Observer:
        return Observer(
            self.api,
            self.frontends,
            self.platform,
            endpoints=self.known_endpoints,
            max_lag_records=self.config.rollout.gates.max_lag_records,
            clock=self.clock,
            rate_interval_s=rate_interval_s,
            last_cutover=self.cutover_note.load(),
        )

    def find_machines(self) -> tuple[SshTarget, ...]:
        """Machines of the zone's servers, and all other nodes that run.

        If no server or the platform does not answer, those that were seen last.
        """
        try:
            nodes = self.platform.nodes()
            servers = self._observer(0.0).first_answer()[0].servers
        except OnebatonError as error:
            seen = self.machines.load()
            if not seen:
                raise
            self.reporter.warn(f"these are the machines seen last, as {error.message}")
            return seen
        running = (node.host for node in nodes if node.state is NodeState.RUNNING)
        return tuple(dict.fromkeys([*(machine_of(s, nodes) for s in servers), *running]))

    def _require_no_others(self, world: World) -> None:
        """Refuse a zone in which another onebaton cluster made machines: both would change it."""
        others = {
            member.host.name: member.facts.cluster
            for member in world.members
            if member.facts is not None
            and member.facts.cluster not in (None, self.config.zone.name)
        }
        if others:
            raise RefusedError(
                f"another onebaton cluster than {self.config.zone.name} made machines of this zone",
                details=[f"{name} was made by {cluster}" for name, cluster in others.items()],
                resolution="Name that cluster's cluster.yaml (--config). If it is given up for "
                "good, remove /var/lib/onebaton/cluster on these machines.",
            )

    def observe_any(self) -> World:
        """A fresh observation; if no server answers anywhere, of the nodes alone."""
        with contextlib.suppress(UnavailableError):
            return self.observe()
        return observe_nodes(self.platform, self.frontends)


def choose_image(cluster: Cluster) -> Image:
    """The first candidate that the platform has; RefusedError if it has none."""
    version, channel = cluster.config.image.version, cluster.config.image.channel
    for image in list_candidates(cluster):
        if image.platform == cluster.platform.kind and cluster.platform.image_present(image):
            return image
    if channel is not None:
        raise RefusedError(
            f"the image of the channel {channel} is not on this platform",
            resolution="See `onebaton images list`, and promote one that is.",
        )
    # A clone takes its images from its zone's catalogue.
    bake = replace(cluster.options, clone=None, version=version).again("bake")
    raise RefusedError(f"no image of OpenNebula {version} was baked", resolution=f"Bake it: {bake}")


def list_candidates(cluster: Cluster) -> tuple[Image, ...]:
    """Images of the configured version, in the order in which to try them.

    An unfinished rollout, and a cut-over that is not final, keep their own image, whatever was
    baked or promoted since. Otherwise it is the channel's image, or the newest that was not
    revoked. A reviewed plan names its image.

    :raises RefusedError: if the channel has no image of this version.
    """
    planned = cluster.options.image_digest
    if planned is not None:
        return tuple(image for image in cluster.catalogue.list() if image.digest == planned)
    images = cluster.catalogue.find(cluster.config.image.version)
    begun, why = _find_begun(cluster)
    channel = cluster.config.image.channel
    if channel is not None:
        promoted = _find_promoted(cluster, channel)
        images = (
            *(image for image in images if image.digest == promoted),
            *(image for image in images if image.digest == begun != promoted),
        )
    revoked = cluster.revoked
    ordered = sorted(images, key=lambda i: (i.digest != begun, i.digest in revoked))
    if images and ordered[0] != images[0]:
        if ordered[0].digest != begun:
            why = f"that one was revoked: {revoked[images[0].digest]}"
        cluster.reporter.note(f"{ordered[0].short} is taken, and not {images[0].short}: {why}")
    return tuple(ordered)


def _find_begun(cluster: Cluster) -> tuple[str, str]:
    """Digest of the image that an unfinished change goes to, and why; both empty if none."""
    from onebaton.backup.restore import restore_note

    restoring = restore_note(cluster.store).load()
    if restoring is not None and restoring.owns(cluster.platform.nodes()):
        return restoring.image_digest, "a restore to it did not come to its end"
    goal, last_cutover = cluster.rollout_note.load(), cluster.cutover_note.load()
    if goal is not None and any(
        node.spec.image_digest == goal.digest for node in cluster.platform.nodes()
    ):
        return goal.digest, "the rollout to it did not come to its end"
    if last_cutover is not None and last_cutover.phase is not CutoverPhase.FINAL:
        return last_cutover.image_digest, "the cut-over to it is not final"
    return "", ""


def _find_promoted(cluster: Cluster, channel: str) -> str:
    """Digest of the image in a channel; ``RefusedError`` if it is not of the wanted version."""
    held, version = cluster.catalogue.channel(channel), cluster.config.image.version
    if held is None or held.version != version:
        holds = f"holds {short_name(held.image)}, of {held.version}" if held else "holds no image"
        raise RefusedError(
            f"the channel {channel} {holds}, and image.version is {version}",
            resolution=f"Promote one: onebaton images promote IMAGE {channel}",
        )
    return held.digest


def open_store(place: str, s3: S3Config) -> Store:
    """The store in a folder, or at ``s3://BUCKET/PREFIX``."""
    if "://" in place:
        from onebaton.state.s3 import S3Store

        return S3Store(place, s3)
    return DirectoryStore(Path(place))


def _podman(cluster: Cluster, settings: schema.PodmanConfig) -> Platform:
    return PodmanPlatform(
        cluster=cluster.config.zone.name,
        network=cluster.config.network,
        settings=settings,
        state=cluster.local,
        authorized_key=_public_key(cluster),
        program=cluster.config.terraform,
        podman=Podman(cluster.local / "podman"),
        reporter=cluster.reporter,
        clock=cluster.clock,
        fenced=cluster.config.clone is not None and cluster.config.clone.fence == "platform",
    )


def make_module_platform(
    cluster: Cluster, settings: schema.ModuleConfig | schema.KvmConfig
) -> ModulePlatform:
    from onebaton.platform.kvm import KvmPlatform, as_module
    from onebaton.platform.module import ModulePlatform

    config = cluster.config
    platform = ModulePlatform
    if isinstance(settings, schema.KvmConfig):
        platform, settings = KvmPlatform, as_module(settings)
    return platform(
        cluster=config.zone.name,
        settings=settings,
        network=config.network,
        interface=config.zone.vip.interface,
        ssh_port=config.ssh.port,
        state=cluster.local,
        backend=_backend(cluster, platform.kind),
        authorized_key=_public_key(cluster),
        program=config.terraform,
        podman=Podman(cluster.local / "podman"),
        reporter=cluster.reporter,
        clock=cluster.clock,
    )


def _backend(cluster: Cluster, kind: str, region: str | None = None) -> S3Backend | None:
    """Where Terraform keeps its state: beside the cluster's, if that is in S3."""
    from onebaton.platform.terraform import S3Backend

    config = cluster.config
    if "://" not in config.state:
        return None
    return S3Backend(config.state, f"terraform/{kind}.tfstate", config.s3, region=region)


def _aws(cluster: Cluster, settings: schema.AwsConfig) -> Platform:
    from onebaton.platform.aws import AwsPlatform

    configured = cluster.config
    clone = configured.clone
    return AwsPlatform(
        cluster=configured.zone.name,
        settings=settings,
        oned_port=configured.zone.port,
        ssh_port=configured.ssh.port,
        packages=configured.image.packages,
        ports=configured.fates.declared.ports,
        state=cluster.local,
        backend=_backend(cluster, settings.kind, settings.region),
        authorized_key=_public_key(cluster),
        program=configured.terraform,
        fence=clone if clone is not None and clone.fence == "platform" else None,
        ssh=lambda: cluster.ssh,
        reporter=cluster.reporter,
        clock=cluster.clock,
    )


def _public_key(cluster: Cluster) -> str:
    key = cluster.config.ssh.key
    return key.with_name(f"{key.name}.pub").read_text().strip()
