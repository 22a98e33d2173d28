"""``assess``: what a release would do to a cloud. It needs no ``cluster.yaml``, and no address."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from urllib.parse import urlsplit

from onebaton.checks.health.check import CloudInputs
from onebaton.checks.health.doctor import judge_cloud
from onebaton.checks.health.fault_checks import list_client_changes
from onebaton.checks.health.fault_search import search_faults
from onebaton.context.context import Context
from onebaton.core.config.schema import SshConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.facts import Examination, Unknown
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.image import Image
from onebaton.core.model.node import SshTarget
from onebaton.core.model.topology import REMOTE
from onebaton.core.model.world import Health, Member
from onebaton.core.model.zone import SOLO_ID, Server
from onebaton.core.options import Options
from onebaton.core.ports import Reporter
from onebaton.core.series.model import NewDefault
from onebaton.core.state.secrets import resolve
from onebaton.core.views import AssessmentRow, AssessmentView, EffectRow, WorkloadsView
from onebaton.machines.node.access.names import ServerNames
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.seeding.as_oned import OnedDatabase
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.machines.node_files import hardware
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.edits import read_edits
from onebaton.machines.node_files.inherit import NodeSources
from onebaton.machines.node_files.overlay.model import Overlay
from onebaton.machines.oned.api import OneZone, session_of
from onebaton.machines.platform.podman.images import Podman
from onebaton.machines.platform.podman.offline import boot_offline
from onebaton.output.report.console import open_reporter
from onebaton.output.report.phases import PhaseReporter
from onebaton.upgrade.adoption.assessed import DIRECTORY, Release, write_settings
from onebaton.upgrade.adoption.data import compare_servers
from onebaton.upgrade.adoption.losses import find_database_obstacle
from onebaton.upgrade.adoption.option_names import name_options, naming_options
from onebaton.upgrade.adoption.survey import Access, ZoneMachines, read_zone_machines, vips_of
from onebaton.usecases.adopt import check_access, require_bakeable
from onebaton.usecases.bake import bake_while_locked

__all__ = ["Access", "Release"]

#: The mounts of the old servers are left out: the node could not reach them.
_NO_MOUNTS = "/etc/fstab"


@dataclass(frozen=True, slots=True)
class _Production:
    """What is read of the zone before the bake, so that whatever is unreadable shows at once."""

    found: ZoneMachines
    database: OnedDatabase
    edited: Edited
    options: Options
    unequal: Sequence[Finding]


def assess(access: Access, release: Release, *, plain: bool | None) -> AssessmentView:
    """Production is only read. The new release runs in a container on this machine."""
    require_bakeable(release.version)
    access = check_access(access)
    with open_reporter(plain=plain) as console, naming_options():
        reporter = PhaseReporter(console, reword=name_options)
        host = urlsplit(access.endpoint).hostname or ""
        names = ServerNames(_ssh_settings(access), host)
        reporter.begin(f"reading the zone at {host}; nothing is changed there", "read-only")
        production = _read_zone(access, release, names, reporter)
        found = production.found
        with Context(production.options, reporter, lambda _question, _word: None) as context:
            context.server_names, version = names, context.config.image.version
            reporter.begin(f"baking an image of {version} on this machine", "in the new image")
            with context.hold_lock("bake"):
                image = bake_while_locked(context, force=False)
            reporter.begin(
                f"trying {version} on a copy of the zone, in a container without a network",
                "in the container",
            )
            rows, trials = _try_release(context, production, image)
            reporter.begin(
                "examining the servers and hypervisors, and the known faults", "read-only"
            )
            findings = [*production.unequal, *_find_obstacles(found)]
            rows += [
                _describe(one, one.blocks) for one in findings if one.verdict is not Verdict.OK
            ]
            cloud = _read_cloud(context, access, found)
            for_clients = list_client_changes(cloud)
            rows += [
                _describe(one, check.is_blocking(one))
                for check, one in judge_cloud(cloud)
                if one.id not in for_clients
            ]
    return AssessmentView(
        zone_name=found.zone.name,
        from_version=found.machine.version,
        to_version=image.version,
        blocked=any(row.blocks for row in rows),
        rows=tuple(sorted(rows, key=lambda row: not row.blocks)),
        workloads=replace(trials, tried=(), clients=(*trials.clients, *for_clients.values())),
    )


def _ssh_settings(access: Access) -> SshConfig:
    return SshConfig(user=access.ssh_user, port=access.ssh_port, key=access.ssh_key)


def _open_ssh(settings: SshConfig, names: ServerNames, proxies: dict[str, str]) -> Ssh:
    return Ssh(
        settings,
        known_hosts=DIRECTORY.parent / "known_hosts",
        host_key=lambda _identity: "",
        resolve=names.resolve,
        node_user="root",
        proxies=proxies,
    )


def _read_zone(
    access: Access, release: Release, names: ServerNames, reporter: Reporter
) -> _Production:
    source = SecretSource(file=access.password_file)
    password = resolve(source, key="--password-file", reporter=reporter, user=access.user)
    session = session_of(access.user, password)
    zone_id = OneZone(session).settings(access.endpoint).zone_id
    api = OneZone(session, zone_id=zone_id, resolve=names.resolve)
    with _open_ssh(_ssh_settings(access), names, {}) as ssh:
        found = read_zone_machines(access, api, ssh, reporter)
        server, vips = found.least_busy, [str(vip.ip) for _, vip in vips_of(found.machine)]
        database, edited = OnedDatabase.check(ssh, server), read_edits(ssh, server, vips)
        options = Options(write_settings(access, release, found, ssh))
        return _Production(found, database, edited, options, compare_servers(ssh, found, reporter))


@dataclass
class _Sources(NodeSources):
    overlay: Overlay

    def find_overlay(self, _host: SshTarget, /) -> Overlay | None:
        return self.overlay


def _try_release(
    context: Context, production: _Production, image: Image
) -> tuple[list[AssessmentRow], WorkloadsView]:
    """The node takes the release's new defaults, so that the report shows what they would do."""
    config, server = context.config, production.database.server
    key = config.ssh.public_key
    podman = Podman(config.local_directory / "podman")
    context.reporter.progress(f"starting {image.short}")
    with boot_offline(podman, image.name, cluster=config.zone.name, key=key) as offline:
        node, proxies = offline.host, {offline.host.address: offline.proxy}
        context.ssh = context.enter_context(_open_ssh(config.ssh, context.server_names, proxies))
        defaults = hardware.list_new_defaults(production.edited, image.version)
        frontends = replace(context.frontends, sources=_Sources(hardware.take(defaults)))
        frontends.wait_ready(node, timeout_s=config.timeouts.boot_s)
        context.reporter.progress(f"copying the configuration and the database of {server.name}")
        frontends.secrets.copy_secrets(server, [node])
        inherit = partial(frontends.configuration.inherit_configuration, server, [node])
        rows, accepted = [], {_NO_MOUNTS}
        while True:
            try:
                inherit(accepted=accepted)
                break
            except RefusedError as error:
                if accepted.issuperset(error.losses):
                    raise
                accepted.update(error.losses)
                rows.append(_describe_refusal(error))
        pipes = SeedByPipes(context.ssh, context.reporter)
        production.database.copy(pipes, node, config.database.name)
        timeout_ms = config.oned.election_timeout_ms
        frontends.configuration.configure(node, server_id=SOLO_ID, election_timeout_ms=timeout_ms)
        trials = context.try_workloads(server, node, config.database.name, ())
        context.ssh.disconnect(node)
    return [*(_describe_effect(row, defaults) for row in trials.effects), *rows], trials


def _find_obstacles(found: ZoneMachines) -> Iterator[Finding]:
    """What ``assess`` can read, but a rollout cannot take over."""
    name, machine = found.host.name, found.machine
    obstacle = find_database_obstacle(machine, is_solo=found.is_solo)
    if obstacle is not None and REMOTE not in machine.topology:
        what, remedy = obstacle
        yield Finding(
            "database",
            f"a rollout cannot take over {what}",
            f"{name} uses that database",
            f"{remedy[0].upper()}{remedy[1:]}.",
        )


def _read_cloud(context: Context, access: Access, found: ZoneMachines) -> CloudInputs:
    running, target = found.machine.version, context.config.image.version
    server = Server(SOLO_ID, found.host.name, context.endpoint(found.host.address))
    server = server if found.leader is not None else replace(server, endpoint=access.endpoint)
    leader = Member(server, Health.HEALTHY)
    read_pool = partial(context.cloud.read_pool, leader)
    return CloudInputs(
        running,
        target,
        _examine_servers(context, found),
        context.cloud.survey(leader, log_in=True),
        search_faults(read_pool, running=running, target=target, now=context.clock.now()),
        is_federated=context.config.zone.role != "standalone",
    )


def _examine_servers(context: Context, found: ZoneMachines) -> dict[str, Examination | Unknown]:
    """The generated settings describe the container, and not the servers' database and address."""
    examinations = context.examiner.examine(found.hosts)
    for server, examination in examinations.items():
        if isinstance(examination, Examination):
            machine = found.machines[server]
            examinations[server] = replace(
                examination, topology=machine.topology, database_charset=machine.database[1]
            )
    return examinations


def _describe(found: Finding, blocks: bool) -> AssessmentRow:
    what = found.what or f"{', '.join(found.subjects)} could not be checked"
    return AssessmentRow(found.loss or found.id, blocks, what, found.evidence, found.remedy)


def _describe_refusal(error: OnebatonError) -> AssessmentRow:
    evidence = "; ".join(error.details)
    return AssessmentRow(error.losses[0], True, error.message, evidence, error.resolution or "")


def _describe_effect(row: EffectRow, defaults: Sequence[NewDefault]) -> AssessmentRow:
    for default in defaults:
        if row.id == default.effect_id:
            remedy = (
                "A rollout by onebaton prevents that. After an upgrade in place, remove "
                f"{hardware.key_of(default)} from /{hardware.FILE} before any VM boots."
            )
            return AssessmentRow(row.id, False, row.what, row.evidence, remedy)
    return AssessmentRow(row.id, not row.is_warning, row.what, row.evidence, row.remedy)
