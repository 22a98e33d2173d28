"""The doctor's checks of hypervisors and drivers against the target release.

They yield nothing about what was not surveyed: a clone's hosts, or hypervisors before a plan.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from onebaton.checks.health.check import (
    CloudInputs,
    DoctorInputs,
    blocker,
    check,
    cloud_check,
    from_gate,
    seen,
    unknown,
    warning,
)
from onebaton.checks.health.evidence import abridge, list_values
from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.survey import CloudSurvey, HostSoftware
from onebaton.core.model.world import World
from onebaton.core.series.catalogue import (
    find_moved_drivers,
    find_removed,
    find_systems,
    is_older_series,
)
from onebaton.core.series.versions import numbers_of
from onebaton.core.util.lists import grouped
from onebaton.core.util.plural import plural

#: By package manager: the directory of its repositories, and its commands to upgrade and install.
_MANAGERS = {
    "apt": (
        "/etc/apt/sources.list.d",
        "apt-get update && apt-get install --only-upgrade",
        "apt-get update && apt-get install",
    ),
    "dnf": ("/etc/yum.repos.d", "dnf upgrade --refresh", "dnf install --refresh"),
    "zypper": (
        "/etc/zypp/repos.d",
        "zypper refresh && zypper update",
        "zypper refresh && zypper install",
    ),
}


@cloud_check("removed-drivers", because="what uses a removed driver stops working")
def removed_drivers(case: CloudInputs) -> Iterator[Finding]:
    """The target release has the drivers that hosts, datastores and networks use."""
    survey, target, running = case.survey, case.target, case.running
    if isinstance(survey, Unknown):
        remedy = "Check that the leader answers `onehost list`, then check again."
        if find_removed(target) != find_removed(running):
            yield from unknown(["the cloud"], survey.reason, remedy)
        else:
            yield warning("the hypervisors and drivers were not checked", survey.reason, remedy)
    elif survey.users:
        yield from _judge_drivers(survey, target, running=running, accepted=case.accepted)


@cloud_check(
    "hypervisor-systems",
    because="the vendor builds and tests the node packages only for certified systems",
    blocks=False,
)
def hypervisor_systems(case: CloudInputs) -> Iterator[Finding]:
    """The target release supports the hypervisors' operating systems."""
    if isinstance(survey := case.survey, CloudSurvey) and survey.software:
        yield from _judge_systems(survey, case.target)
        yield from _not_reached(survey)


@check(
    "node-packages",
    because="the drivers of a release may not run with older node packages",
    blocks=False,
)
def node_packages(case: DoctorInputs) -> Iterator[Finding]:
    """The hypervisors have the node package of the target release."""
    if isinstance(survey := case.checkup.survey, CloudSurvey) and survey.software:
        if case.host_findings is not None:
            yield seen("the rollout upgrades them")
        else:
            yield from _judge_packages(survey, case.situation.desired.image.version)
        yield from _not_reached(survey)


@check("hypervisor-upgrade", because="a rollout is refused before it changes any host")
def hypervisor_upgrade(case: DoctorInputs) -> Iterator[Finding]:
    """The hypervisors pass the pre-flight of their upgrade."""
    if case.host_findings is not None:
        yield from from_gate(case.host_findings)
        yield seen("root access, repository, disk space and package manager")


@check(
    "hypervisor-drivers",
    because="OpenNebula installs its drivers on a host that was offline or silent for 3 minutes",
    blocks=False,
)
def hypervisor_drivers(case: DoctorInputs) -> Iterator[Finding]:
    """The drivers of the running release work with the hypervisors' packages."""
    survey, world = case.checkup.survey, case.situation.world
    if isinstance(survey, CloudSurvey) and survey.software:
        if found := find_incompatible(survey, world):
            yield warning(found.what, found.evidence, found.remedy)
        yield seen("no host has packages of an older series")


def find_incompatible(survey: CloudSurvey | Unknown, world: World) -> Finding | None:
    """The hosts that would fail if the leader installed its drivers on them."""
    release = world.leader.version if world.leader is not None else None
    if isinstance(survey, Unknown) or release is None:
        return None
    read = _answered(survey)
    old = {name: found for name, found in read.items() if is_older_series(found.release, release)}
    silent = (dict(survey.software).keys() - read.keys()) & survey.behind
    if not old and not silent:
        return None
    places, remedies = [], []
    if old:
        places.append(f"on {abridge(old)}")
    if silent:
        places.append(f"probably on {abridge(silent)} (unreachable)")
    waiting = [name for name, found in old.items() if found.is_front_end and world.kept_servers]
    if waiting:
        remedies.append(f"{abridge(waiting)} must wait for `onebaton finalize`.")
    if len(waiting) < len(old) + len(silent):
        remedies.append("Run `onebaton hypervisors upgrade`.")
    return Finding(
        "drivers-incompatible",
        f"{plural(len(old) + len(silent), 'hypervisor')} cannot run the drivers of {release}",
        f"the node packages are too old {' and '.join(places)}",
        " ".join(remedies),
    )


def describe_incompatible(survey: CloudSurvey | Unknown, world: World) -> str:
    """:func:`find_incompatible` on one line; empty if there is no such host."""
    found = find_incompatible(survey, world)
    return f"{found.what}: {found.evidence}. {found.remedy}" if found else ""


def find_removed_drivers(
    survey: CloudSurvey, target: str, *, running: str, accepted: Collection[str]
) -> Iterator[Finding]:
    for found in _judge_drivers(survey, target, running=running, accepted=accepted):
        if found.blocks:
            yield replace(found, id="drivers-removed")


def find_unsupported(software: Mapping[str, HostSoftware | Unknown], target: str) -> list[Finding]:
    """The hypervisors whose systems a release is known not to support."""
    survey = CloudSurvey(software=tuple(software.items()))
    return [found for found in _judge_systems(survey, target) if found.verdict is Verdict.WARNING]


def list_remaining_work(survey: CloudSurvey, release: str) -> tuple[str, ...]:
    """What is left to do once the zone runs a release, in its order, as notes of a report."""
    results = (
        *(_judge_drivers(survey, release, running=release, accepted=()) if survey.users else ()),
        *_judge_systems(survey, release),
        *_judge_packages(survey, release),
        *_not_reached(survey),
    )
    return tuple(
        f"{found.what or f'not checked: {found.subjects[0]}'}: {found.evidence}. {found.remedy}"
        for found in results
        if found.verdict is not Verdict.OK
    )


def _judge_drivers(
    survey: CloudSurvey, target: str, *, running: str, accepted: Collection[str]
) -> Iterator[Finding]:
    """Only a driver that works today, and is in use, blocks."""
    removed, lacking = find_removed(target), find_removed(running)
    uses = ((driver, user) for user in survey.users for driver in sorted(user.drivers))
    groups = grouped((driver, user) for driver, user in uses if (user.kind, driver) in removed)
    for driver, users in groups.items():
        key, item = (users[0].kind, driver), f"removed-driver:{driver}"
        what = f"OpenNebula {removed[key]} removed the driver {driver}"
        kinds = grouped((user.kind, user.name) for user in users).items()
        evidence = "used by " + "; ".join(f"{kind} {abridge(names)}" for kind, names in kinds)
        remedy = "Move their VMs and images to ones with another driver, then delete them"
        if key in lacking or all(user.is_idle for user in users) or is_accepted(item, accepted):
            yield warning(what, evidence, f"{remedy}.")
        else:
            accept = f"or accept that they stop working: `onebaton rollout --accept-loss {item}`"
            yield blocker(what, evidence, f"{remedy}; {accept}", loss=item)
    yield seen(f"{len(survey.users)} hosts, datastores and networks use no removed driver")


def _judge_systems(survey: CloudSurvey, target: str) -> Iterator[Finding]:
    systems = find_systems(target)
    groups = grouped(((s.distribution, s.version), name) for name, s in _answered(survey).items())
    supported = []
    for (distribution, version), names in groups.items():
        system, hosts = f"{distribution} {version}".strip() or "an unnamed system", abridge(names)
        if systems is None or (is_supported := systems.supports(distribution, version)) is None:
            reason = f"onebaton has no data on {system} with OpenNebula {target}"
            yield from unknown([hosts], reason, "Look it up in that release's platform notes.")
        elif is_supported:
            supported.append(f"{system} on {hosts}")
        else:
            versions = " or ".join(systems.certified[distribution])
            others = list_values(name for name, listed in systems.certified.items() if listed)
            change = (
                f"install {distribution} {versions}" if versions else f"install one of {others}"
            )
            yield warning(
                f"OpenNebula {target} does not support {system}",
                f"on {hosts}",
                _advise_new_system(survey, names, change),
            )
    if supported:
        yield seen("; ".join(supported))


def _advise_new_system(survey: CloudSurvey, names: Collection[str], change: str) -> str:
    """The only hypervisor has nowhere to move its VMs."""
    if len(survey.software) > 1:
        return (
            f"One host at a time: run `onehost flush HOST`, wait until it has no VMs, {change} "
            "and the node package, then run `onehost enable HOST`."
        )
    remedy = f"Power its VMs off, {change} as an upgrade of its system, and resume them."
    if any(_answered(survey)[name].is_front_end for name in names):
        remedy += " Or name it in hypervisors.skip: it then keeps its present packages and drivers."
    return remedy


def _judge_packages(survey: CloudSurvey, target: str) -> Iterator[Finding]:
    """Omits hosts of a removed driver: the release has no package for them."""
    removed = find_removed(target)
    drivers = {user.name: user.drivers for user in survey.users if user.kind == "host"}

    def describe(name: str, found: HostSoftware) -> tuple[str, str, str, bool] | None:
        if any(("host", driver) in removed for driver in drivers[name]):
            return None
        package = "opennebula-node-lxc" if "lxc" in drivers[name] else "opennebula-node-kvm"
        return found.manager, package, dict(found.packages).get(package, ""), found.is_front_end

    groups = grouped((key, n) for n, s in _answered(survey).items() if (key := describe(n, s)))
    current = []
    for (manager, package, version, is_front_end), names in groups.items():
        if version and numbers_of(version) >= numbers_of(target):
            current.append(f"{package} {version} on {abridge(names)}")
            continue
        directory, upgrade, install = _MANAGERS[manager]
        problem = f"{version} is older than {target}" if version else "is not installed"
        restart = caution = ""
        if package.endswith("kvm"):
            restart = " and `systemctl restart libvirtd` (or virtqemud)"
        if is_front_end:
            caution = " A rollback needs its front-end packages: wait until `onebaton finalize`."
        by_hand = (
            f"root on each, before `onehost sync`: point OpenNebula's repository in {directory} "
            f"at {target}, then run `{upgrade if version else install} {package}`{restart}."
        )
        remedy = (
            f"Run `onebaton hypervisors upgrade`. Or as {by_hand}" if version else f"As {by_hand}"
        )
        if version and find_moved_drivers(version, target):
            remedy = "Run `onebaton hypervisors upgrade`, which keeps the present drivers working."
        yield warning(f"{package} {problem}", f"on {abridge(names)}", remedy + caution)
    if current:
        yield seen("; ".join(current))


def _not_reached(survey: CloudSurvey) -> Iterator[Finding]:
    """One result for all; the first host's reason stands for the others."""
    reasons = {name: found.reason for name, found in survey.software if isinstance(found, Unknown)}
    if reasons:
        remedy = "Check that oneadmin on the leader can log in there, then run `onebaton doctor`."
        yield from unknown([abridge(reasons)], next(iter(reasons.values())), remedy)


def _answered(survey: CloudSurvey) -> dict[str, HostSoftware]:
    return {name: found for name, found in survey.software if isinstance(found, HostSoftware)}
