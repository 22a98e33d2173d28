"""Judges whether the hosts can be upgraded, before any of them changes."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from onebaton.checks.health.evidence import abridge
from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.finding import Finding
from onebaton.core.model.world import Health, Member, World
from onebaton.core.series.catalogue import find_systems
from onebaton.core.util.lists import grouped, name_some
from onebaton.maintenance.hypervisors.model import Cause, Fleet, Inspection, vm_id_of
from onebaton.maintenance.hypervisors.waves import Work

SKIP = "To leave a host as it is, name it in hypervisors.skip."
_PROBLEMS: Mapping[Cause, tuple[str, str]] = {
    "access": (
        "there is no root access to {}",
        "Let this machine log in there with the settings in hypervisors.ssh (by default in ssh), "
        "as root or with sudo.",
    ),
    "busy": (
        "a package operation is in progress or unfinished on {}",
        "Wait for its end, or finish it there.",
    ),
    "disk": ("too little disk space is free on {}", "Free some space there."),
    "repository": (
        "the repository lacks the packages for {}",
        "Name a repository for that operating system in hypervisors.repositories.",
    ),
    "dependencies": (
        "the packages cannot be installed on {}",
        "Correct the host's own package sources, or set hypervisors.command.",
    ),
}
_EDITED = {
    "kept": "the edited {} is kept, although its package changes it: merge the new version into it",
    "replaced": "the edited {} is replaced, and saved with the ending .rpmsave",
    "unknown": "{} is edited, and could not be compared with that of the new package",
}
_OWN_CHOICE = ". If you do not want that, set hypervisors.command"
_UNDER_VMS = (
    ". Running VMs keep the former QEMU until they are migrated or restarted, and hot-plugging may "
    "fail meanwhile; hypervisors.drain avoids that"
)


def check_skipped(names: Iterable[str], fleet: Fleet) -> Iterator[Finding]:
    """A misspelt name would have its host upgraded."""
    if unknown := {*names} - {host.name for host in fleet.hosts.values()}:
        remedy = "Use the names that `onebaton hypervisors status` shows."
        yield Finding(
            "skipped-host-unknown",
            "hypervisors.skip names a host that the zone lacks",
            abridge(unknown),
            remedy,
        )


def check_systems(works: Iterable[Work], release: str) -> Iterator[Finding]:
    """A system that onebaton has no data on is judged by its repository alone."""
    systems, unsupported = find_systems(release), defaultdict[str, list[str]](list)
    for work in works:
        found = work.machine.software
        if systems is not None and systems.supports(found.distribution, found.version) is False:
            unsupported[found.system].append(work.host.name)
    for system, names in unsupported.items():
        yield Finding(
            "system-unsupported",
            f"OpenNebula {release} does not support {system}",
            f"on {abridge(names)}",
            "Upgrade the operating system of these hosts first; `onebaton doctor` names the "
            f"supported versions. {SKIP}",
        )


def check_inspections(inspections: Mapping[str, Inspection]) -> Iterator[Finding]:
    """One finding for each cause; the first host's evidence stands for the others."""
    for cause, (what, remedy) in _PROBLEMS.items():
        if names := [name for name, found in inspections.items() if found.cause == cause]:
            where = f"{names[0]}: " if len(names) > 1 else ""
            evidence = where + inspections[names[0]].evidence.rstrip(".")
            yield Finding(
                "host-not-ready", what.format(abridge(names)), evidence, f"{remedy} {SKIP}"
            )


def check_sudoers(
    inspections: Mapping[str, Inspection], accepted: Collection[str]
) -> Iterator[Finding]:
    hosts = grouped(
        (path, name)
        for name, found in inspections.items()
        for fate, path in found.edited
        if found.denied and fate == "kept" and path.startswith("/etc/sudoers")
        if not is_accepted(f"sudoers:{path}", accepted)
    )
    for path, names in hosts.items():
        yield Finding(
            "host-sudoers-edited",
            f"the edited {path} on {abridge(names)} would break the new drivers",
            f"it is kept, so oneadmin could not run {name_some(inspections[names[0]].denied, 8)}",
            "Restore the packaged file, and put your own rules into another file in "
            f"/etc/sudoers.d. If you deny these commands on purpose: --accept-loss "
            f"sudoers:{path}. {SKIP}",
            loss=f"sudoers:{path}",
        )


def list_side_effects(inspections: Mapping[str, Inspection]) -> Iterator[str]:
    """A line for each effect besides the upgrade of OpenNebula's packages, with its hosts."""

    def describe(found: Inspection) -> Iterator[str]:
        for action, packages in grouped(found.changes).items():
            has_qemu = action == "upgrade" and any(name.startswith("qemu") for name in packages)
            caution = _UNDER_VMS if has_qemu else _OWN_CHOICE
            yield f"the package step also {action}s {', '.join(packages)}{caution}"
        yield from (_EDITED[fate].format(path) for fate, path in found.edited)

    hosts = grouped((text, name) for name, found in inspections.items() for text in describe(found))
    return (f"{abridge(names)}: {text}" for text, names in hosts.items())


def members_among(world: World, domains: Collection[str]) -> list[Member]:
    return [m for m in world.members if m.host.name in domains or m.server.name in domains]


def front_ends_among(world: World, domains: Collection[str]) -> tuple[str, ...]:
    """The domains that are servers of the zone, or other nodes of onebaton."""
    known = {node.spec.name for node in world.nodes} | {m.server.name for m in world.members}
    return tuple(name for name in domains if name in known)


def check_reboot(
    world: World, work: Work, domains: Collection[str], *, returning: Collection[str] = ()
) -> Iterator[Finding]:
    """Check that a host may be rebooted.

    ``returning`` names the front-ends that will be unparked before this reboot.
    """
    name, members = work.host.name, members_among(world, domains)
    front_ends = front_ends_among(world, domains)
    if wild := [one for one in domains if vm_id_of(one) is None and one not in front_ends]:
        yield Finding(
            "reboot-stops-vms",
            f"a reboot of {name} would stop VMs that OpenNebula cannot move",
            abridge(wild),
            f"Move or stop them first. {SKIP}",
        )
    if work.machine.software.is_front_end and any(m.node is None for m in world.members):
        yield Finding(
            "reboot-may-stop-server",
            f"{name} may be a server of the zone",
            "it has a front-end's packages",
            SKIP,
        )
    back = members_among(world, returning)
    others = (member for member in world.members if member not in members)
    left = replace(
        world.quorum, healthy=sum(m.health is Health.HEALTHY or m in back for m in others)
    )
    if not left.holds:
        yield Finding(
            "reboot-costs-quorum",
            f"a reboot of {name} would cost the zone its quorum",
            f"it runs {', '.join(front_ends)}; then {left}",
            "Repair the other servers, or move a front-end to another host with `onebaton replace "
            f"NODE`. {SKIP}",
        )
    elif any(member.is_leader and member.node is None for member in members):
        yield Finding(
            "reboot-stops-leader",
            f"{name} runs the zone's leader",
            "the leadership can be moved only between machines that onebaton created",
            f"Reboot that host after the first rollout. {SKIP}",
        )
