"""The doctor's checks of the machines."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime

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
from onebaton.checks.health.evidence import (
    ENABLE_UNIT,
    against,
    amount,
    differing,
    list_by_name,
    list_values,
    stays_down,
)
from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.facts import (
    CORRUPTION_REMEDY,
    HOOKS,
    VENDOR_HOOK,
    Examination,
    RaftHook,
    Unknown,
)
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.util.lists import grouped
from onebaton.core.util.plural import plural
from onebaton.upgrade.rollout import gates

#: With less free disk space, a database is about to stop.
LEAST_FREE_BYTES = 256 << 20
#: Maximum clock skew between two machines.
CLOCK_S = 2.0
NO_HOOKS = "a front-end without Raft runs no hook"


@check("machines", because="a machine without ssh may hold the virtual IP and cannot be stopped")
def machines(case: DoctorInputs) -> Iterator[Finding]:
    """Every machine can be examined over ssh."""
    situation = case.situation
    staying = [m for m in case.members if not situation.desired.replaces(m.node)]
    down = [m.host.name for m in staying if m.facts is None and situation.counts(m)]
    yield from from_gate(gates.machines_inspected(situation), *down)
    yield from case.not_examined()
    yield seen(f"examined: {', '.join(case.machines)}")


@check("supervisors", because="without its supervisor, a node can lose writes in a network fault")
def supervisors(case: DoctorInputs) -> Iterator[Finding]:
    """No supervisor reports that it cannot do its job."""
    yield from from_gate(gates.supervisors_ready(case.situation))
    for member in case.members:
        if member.facts is not None and (problem := member.facts.supervisor_problem):
            found = gates.supervisor_finding(member.server.name, problem)
            yield replace(found, verdict=Verdict.WARNING)
    yield seen("none reports a problem")


@check("hooks", because="a hook with a wrong interface leaves the zone without its address")
def hooks(case: DoctorInputs) -> Iterator[Finding]:
    """The Raft hooks exist and move the virtual IP."""
    if case.situation.world.solo is not None:
        yield seen(NO_HOOKS)
        return
    foreign = {member.host.name for member in case.members if member.node is None}
    commands, silent = set(), []
    for name, machine in case.machines.items():
        for hook in machine.hooks:
            yield from _wrong_hook(name, hook, machine)
            if hook.command is not None:
                yield from _hook_mismatch(name, hook, case.hook, foreign=name in foreign)
                commands.add(hook.command)
                if hook.executable is None:
                    silent.append(name)
        if not machine.has_arping:
            yield warning(
                f"arping is not installed on {name}",
                "without it clients keep sending to the old leader's machine",
                "Install the package arping or iputils-arping.",
            )
    yield from case.not_examined()
    yield from unknown(silent, "COMMAND was not understood")
    yield seen(f"{list_values(sorted(commands))} with {' '.join(case.hook.arguments[1:])}")


def _wrong_hook(name: str, hook: RaftHook, machine: Examination) -> Iterator[Finding]:
    statement = f"RAFT_{hook.role.upper()}_HOOK"
    if hook.command is None:
        yield Finding(
            "hook-missing",
            f"{name} has no {statement}",
            "its oned.conf has no such section",
            "Add it, with COMMAND raft/vip.sh, as on the other servers.",
        )
        return
    if hook.executable is False:
        yield Finding(
            "hook-not-executable",
            f"oneadmin on {name} cannot run the hook {hook.command}",
            f"COMMAND of {statement} is missing or not executable",
            "Put it into /var/lib/one/remotes/hooks with the owner oneadmin and mode 0750.",
        )
    for interface in sorted({interface for interface, _ in hook.vips} - machine.interfaces):
        yield Finding(
            "hook-interface-missing",
            f"{name} has no network interface {interface}",
            f"{statement} names it; there are {', '.join(sorted(machine.interfaces))}",
            "Correct ARGUMENTS in its oned.conf.",
        )


def _hook_mismatch(
    name: str, hook: RaftHook, desired: RaftHook, *, foreign: bool
) -> Iterator[Finding]:
    """Compare a machine's hook with that of new nodes, which must move the same virtual IPs.

    :param foreign: unmanaged: its interfaces, prefixes and command may differ.
    """
    arguments = " ".join(hook.arguments) or "empty"
    has, needs = hook.vips, desired.vips
    if foreign:
        has, needs = (tuple(("", a.partition("/")[0]) for _, a in vips) for vips in (has, needs))
    kept = {address.partition("/")[0] for _, address in desired.vips}
    lost = [address for _, address in hook.vips if address.partition("/")[0] not in kept]
    if lost:
        yield Finding(
            "hook-vip-lost",
            f"a rollout would lose the virtual IP {', '.join(lost)}",
            f"the {hook.role}'s hook on {name} has the ARGUMENTS {arguments}",
            "Name every virtual IP in the configuration: zone.vip and zone.more_vips.",
        )
    elif hook.arguments[:1] != (hook.role,) or set(has) != set(needs):
        expected = " ".join([hook.role, *(word for vip in desired.vips for word in vip)])
        yield Finding(
            "hook-arguments-wrong",
            f"the {hook.role}'s hook on {name} does not move the virtual IP",
            f"ARGUMENTS are {arguments}, not {expected}",
            "Correct ARGUMENTS in its oned.conf, or the settings zone.vip and zone.more_vips.",
        )
    command = (hook.command or "").removeprefix(f"{HOOKS}/")
    if foreign and command not in (VENDOR_HOOK, desired.command):
        yield Finding(
            "hook-custom",
            f"{name} has a hook of its own, and new nodes would have {desired.command}",
            f"COMMAND of RAFT_{hook.role.upper()}_HOOK is {hook.command}",
            "Name it in zone.hook. If new nodes do not need it, let COMMAND be raft/vip.sh there.",
        )


@check("hook-rights", because="the leader's hook needs `sudo -n ip address` for the virtual IP")
def hook_permissions(case: DoctorInputs) -> Iterator[Finding]:
    """The user oneadmin may change addresses."""
    if case.situation.world.solo is not None:
        yield seen(NO_HOOKS)
        return
    addresses = ", ".join(address for _, address in case.hook.vips)
    for name, machine in case.machines.items():
        if not machine.may_change_addresses:
            yield blocker(
                f"oneadmin on {name} may not change addresses",
                f"`sudo -n -l ip address add` is refused for {addresses}",
                "Restore its rules in /etc/sudoers.d (package opennebula): "
                "NOPASSWD for `ip address *` and `arping`.",
            )
    yield from case.not_examined()
    yield seen(f"`sudo -n ip address add` is allowed to oneadmin for {addresses}")


@check("sudo", because="the leader's hook starts OneFlow, OneGate and HEM by sudo", blocks=False)
def sudo(case: DoctorInputs) -> Iterator[Finding]:
    """The user oneadmin may use sudo."""
    for name, machine in case.machines.items():
        if not machine.may_sudo:
            yield warning(
                f"oneadmin on {name} cannot use sudo",
                "`sudo -n -l` is refused",
                "Check /etc/sudoers.d for the rules of the package opennebula.",
            )
    yield from case.not_examined()
    yield seen("`sudo -n -l` answers oneadmin")


@check("disk", because="a leader whose database is gone may keep leading")
def disk(case: DoctorInputs) -> Iterator[Finding]:
    """The disks have space for the databases."""
    sizes = {}
    for name, free in case.facts(lambda facts: facts.disk_free_bytes).items():
        machine = case.machines.get(name)
        taken = machine.database_bytes if machine is not None else None
        text = f"{name} {amount(free)} free, database {amount(taken)}"
        yield from _check_uploads(name, machine, free) if machine is not None else ()
        if free < LEAST_FREE_BYTES:
            remedy = "Free space in MariaDB's data directory."
            yield blocker(f"the disk of {name} is full", text, remedy)
        elif taken is None:
            continue
        elif free < taken:
            remedy = "Free space: a dump or a copy of the database would not fit."
            yield warning(f"{name} has less free space than its database uses", text, remedy)
        sizes[name] = text
    reason = "it could not be examined, or its database does not answer"
    yield from case.others_unknown(sizes, reason)
    yield seen("; ".join(sizes.values()))


def _check_uploads(name: str, machine: Examination, free: int) -> Iterator[Finding]:
    remedy = "Give /var/tmp a file system of its own; with podman, a volume (docs/podman.md)."
    if machine.disk_alarm:
        yield warning(f"the database's disk of {name} was nearly full", machine.disk_alarm, remedy)
    elif machine.upload_bytes > free:
        evidence = f"{amount(machine.upload_bytes)} in /var/tmp, and {amount(free)} free"
        yield warning(f"uploads are filling the database's disk of {name}", evidence, remedy)


def _find_uncopyable(case: CloudInputs) -> Iterator[Finding]:
    for name, machine in case.machines.items():
        if machine.unreadable:
            yield Finding(
                "datastore-unreadable",
                f"a datastore on {name} cannot be copied",
                f"oneadmin cannot read {machine.unreadable}",
                "Give oneadmin permission to read it, or remove it.",
            )
        if machine.exported:
            yield Finding(
                "datastore-exported",
                f"{name} is the file server of its datastores",
                f"it exports {machine.exported} by NFS, so VMs would keep using the old files",
                "Move these datastores to shared storage that stays, and mount that on the "
                "hypervisors and on the front-end.",
            )


@check(
    "datastores",
    because="files on a front-end's own disk have to follow the leader",
    on_cloud=_find_uncopyable,
)
def datastores(case: DoctorInputs) -> Iterator[Finding]:
    """Disks and images on a machine's own disk can be copied to the next leader."""
    yield from from_gate(gates.no_bound_objects(case.situation))
    yield from case.others_unknown(case.facts(lambda facts: facts), "it could not be examined")
    places = case.facts(lambda facts: facts.local_places if facts.local_datastores else None)
    for name in places if case.situation.desired.size > 1 else ():
        yield Finding(
            "local-images",
            f"{name} holds disks or images on its own disk",
            f"files in {places[name]}, which onebaton copies to each next leader",
            "After an unplanned failover, run `onebaton recover`. To keep these files if the "
            "machine is lost, move them to shared storage (docs/failover.md).",
            Verdict.WARNING,
        )
    yield seen(f"files on the own disk of {', '.join(places) or 'no machine'}")


@check("copies", because="a failover can leave a disk behind, or two versions of it", blocks=False)
def copies(case: DoctorInputs) -> Iterator[Finding]:
    """The leader has the current version of each disk and image, and no other is set aside."""
    found = case.checkup.files
    if isinstance(found, Unknown):
        yield from unknown(["disks and images"], found.reason)
    else:
        yield from found
    yield seen("none is missing or set aside")


@cloud_check(
    "sqlite",
    because="rows that cannot be read or stored would be missing from the copy",
    stops_rehearsal=True,
)
def sqlite(case: CloudInputs) -> Iterator[Finding]:
    """SQLite files are intact, and MariaDB can store all their values."""
    for name, machine in case.machines.items():
        yield from _find_sqlite_problems(name, machine)
        if machine.has_sqlite and case.is_federated:
            yield Finding(
                "federated-sqlite",
                f"{name} has SQLite, and its successor would have MariaDB",
                "the zones run the same SQL, and these databases read a backslash differently",
                "Move all zones to MariaDB first, at once (`onedb sqlite2mysql`).",
            )
    yield from case.not_examined()
    yield seen("there is none, or all of its rows were read")


def _find_sqlite_problems(name: str, machine: Examination) -> Iterator[Finding]:
    if machine.corruption:
        what = f"the SQLite file of {name} is corrupt"
        yield blocker(what, machine.corruption, CORRUPTION_REMEDY)
    for misfit in machine.misfits:
        yield blocker(
            f"MariaDB cannot store a value in the SQLite file of {name}",
            misfit,
            "Rename, update or delete that object, or correct its XML with `onedb update-body`. "
            "For another column, stop opennebula.service and correct it with sqlite3.",
        )


@check("old-address", because="no server has an old machine's address afterwards", blocks=False)
def old_address(case: DoctorInputs) -> Iterator[Finding]:
    """Nothing depends on the own address or name of a front-end."""
    searched = case.checkup.references
    references = [found for machine in case.machines.values() for found in machine.references]
    if isinstance(searched, Unknown):
        yield from unknown(["the configuration and the pools"], searched.reason)
    else:
        references += searched
    for found in references:
        if found.remedy:
            yield warning(f"something points at {found.target}", found.what, found.remedy)
    yield from case.not_examined()
    moved = ", ".join(found.what for found in references if not found.remedy)
    yield seen(f"the rollout moves {moved}" if moved else "nothing was found")


@check("clock", because="a clock that jumps by more than the election timeout starts an election")
def clock(case: DoctorInputs) -> Iterator[Finding]:
    """The clocks agree, and are synchronised."""
    # A jump cannot be seen before it happens: NTP sets a clock once it has measured the error. But
    # if two clocks differ and one of them is synchronised, the other will be set.
    offsets = {name: machine.clock_offset_s for name, machine in case.machines.items()}
    evidence = "compared with ours: " + list_by_name({n: f"{s:+.1f} s" for n, s in offsets.items()})
    skew_s = max(offsets.values(), default=0.0) - min(offsets.values(), default=0.0)
    synchronised = {name: machine.clock_synchronised for name, machine in case.machines.items()}
    if alone := [name for name, is_set in synchronised.items() if is_set is False]:
        yield warning(
            f"no time server sets the clock of {', '.join(alone)}",
            "timedatectl reports NTPSynchronized=no",
            "Install chrony or systemd-timesyncd, and let it reach its servers on UDP port 123.",
        )
    election_timeout_s = case.situation.desired.oned.election_timeout_ms / 1000
    if any(synchronised.values()) and skew_s > election_timeout_s:
        yield blocker(
            f"the clock of a machine is about to be set by {skew_s:.1f} s",
            evidence,
            "Stop opennebula where the clock is wrong, set it, and start opennebula again.",
        )
    elif skew_s > CLOCK_S:
        remedy = "Let chrony or systemd-timesyncd set them."
        yield warning("the clocks of the machines differ", evidence, remedy)
    yield from case.not_examined()
    yield seen(evidence)


@check(
    "monitor-address",
    because="hosts that report to one server lose contact when it is replaced",
    blocks=False,
)
def monitor_address(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts send their monitoring to an address that stays."""
    for name, machine in case.machines.items():
        # A cut-over moves that of a front-end without Raft: see the check old-address.
        if machine.monitor_address != case.monitored_at and case.situation.world.solo is None:
            yield warning(
                f"{name} gives the hosts a monitoring address other than {case.monitored_at}",
                f"MONITOR_ADDRESS is {machine.monitor_address or 'not set'} in its monitord.conf",
                "Set it there and restart opennebula.service, or correct zone.monitor_address.",
            )
    yield from case.not_examined()
    yield seen(f"MONITOR_ADDRESS is {case.monitored_at}")


@check("config-drift", because="a change on a single machine is lost with it", blocks=False)
def config_drift(case: DoctorInputs) -> Iterator[Finding]:
    """The file oned.conf is the same on all machines."""
    digests = {name: dict(machine.config_digests) for name, machine in case.machines.items()}
    known = {name: statements for name, statements in digests.items() if statements}
    for statement, groups in differing(known):
        yield warning(
            f"{statement} of oned.conf is not the same on all machines",
            against(groups),
            "Decide which one is right; new nodes get theirs from image and configuration.",
        )
    yield from case.not_examined()
    yield from unknown([name for name in digests if name not in known], "there is no oned.conf")
    count = len(next(iter(known.values()), {}))
    yield seen(f"{count} statements compared on {len(known)} machines")


@check("own-configuration", because="a new node begins with the files of its image")
def own_configuration(case: DoctorInputs) -> Iterator[Finding]:
    """What was changed in configuration files fits the new image."""
    changes = case.checkup.changes
    if isinstance(changes, Unknown):
        remedy = "Fix that, then check again: such a change could be lost."
        yield warning(
            "it is unknown whether changed files fit the new image", changes.reason, remedy
        )
        return
    accepted = case.situation.desired.cut.accepted.items
    for change in changes:
        if change.blocks(accepted):
            yield blocker(
                f"a change of {change.path} does not fit the new image",
                f"{change.what}: {change.conflict}",
                "Make it in a script of image.scripts and bake again; or accept its loss: "
                f"`onebaton rollout --accept-loss {change.path}`",
                loss=change.path,
            )
    yield seen("; ".join(map(str, changes)) or "nothing was changed")


@check("inventory", because="a new node has only what its image and the section inventory give it")
def inventory(case: DoctorInputs) -> Iterator[Finding]:
    """Everything that was added to the machines is in the inventory."""
    foreign = {member.host.name for member in case.members if member.node is None}
    accepted = case.situation.desired.cut.accepted.items
    for added in case.checkup.undecided:
        # On its own nodes onebaton only warns: their operator knows that they are replaced.
        blocks = added.is_lost and not foreign.isdisjoint(added.servers)
        found = blocker if blocks and not is_accepted(added.item, accepted) else warning
        if added.problem:
            remedy = "Correct that. `onebaton inventory --fetch` copies the baked files again."
            yield found(f"{added.item}: {added.problem}", str(added), remedy)
        else:
            hint = f"; {added.hint}" if added.hint else ""
            yield found(
                f"{added.item} is not in the inventory, and new nodes would lack it",
                f"{added.what} on {', '.join(added.servers)}{hint}",
                f"Put it into inventory.{added.proposed} or another list: `onebaton inventory` "
                "prints the section with all proposals.",
            )
    yield seen("the inventory is complete")


@check("certificates", because="any server may lead, and serve its own copy", blocks=False)
def certificates(case: DoctorInputs) -> Iterator[Finding]:
    """No served certificate is about to expire."""
    served, now = [], case.checkup.checked_at
    for name, answer in case.checkup.certificates.items():
        if isinstance(answer, Unknown):
            yield from unknown([name], answer.reason)
        else:
            served += [(one, name) for one in answer]
    for one, names in grouped(served).items():
        # certbot renews when a third of the lifetime is left.
        if one.valid_until - now < min(30 * 86400, (one.valid_until - one.valid_from) / 4):
            day = f"{datetime.fromtimestamp(one.valid_until, UTC):%Y-%m-%d}"
            verb = "expires" if one.valid_until > now else "has expired"
            yield warning(
                f"the certificate of {one.subject} {verb} on {day}",
                f"{one.unit} serves it on port {one.port} of {', '.join(names)}",
                "Renew it, then run `onebaton rollout` (docs/day-two.md).",
            )
    yield seen(f"{plural(len(served), 'TLS port')} checked")


@check(
    "known-servers",
    because="a follower forwards nothing to a leader that joined after its start",
    blocks=False,
)
def known_servers(case: DoctorInputs) -> Iterator[Finding]:
    """Every follower knows all servers."""
    restart = "Restart opennebula.service there while all servers are healthy, one at a time."
    silent = []
    # The leader knows all: it added later ones itself, or read the list again as a candidate.
    for member in (m for m in case.members if not m.is_leader):
        name, reading = member.server.name, case.checkup.readings.get(member.server.id)
        if case.situation.leader is not None and reading is not None and reading.version is None:
            yield warning(
                f"{name} refuses every write",
                "it does not reach the leader, or the leader joined after its start",
                restart,
            )
            continue
        known = member.facts.known_servers if member.facts is not None else frozenset()
        others = [m.server for m in case.members if m is not member]
        missing = [server.name for server in others if server.known_as not in known]
        if member.facts is None:
            silent.append(name)
        # Only a server that onebaton has started has a record of what it knows.
        elif known and missing:
            yield warning(
                f"{name} was not restarted since others joined",
                f"{', '.join(missing)} came later: it could not forward writes to them",
                restart,
            )
    yield from unknown(silent, "it could not be examined", "Check `onebaton status`.")
    yield seen("each follower reaches the leader, and none is recorded with an older server list")


@check("leftovers", because="a masked or disabled unit does not start after a reboot", blocks=False)
def leftovers(case: DoctorInputs) -> Iterator[Finding]:
    """No interrupted step left anything behind."""
    for name, machine in case.machines.items():
        if machine.leftovers:
            yield warning(
                f"an interrupted step left something behind on {name}",
                ", ".join(machine.leftovers),
                "Run the interrupted command again; if there is none, remove it by hand.",
            )
    for member in case.members:
        if state := stays_down(member.facts):
            yield warning(
                f"oned on {member.host.name} would not start after a reboot",
                f"opennebula.service is {state}",
                ENABLE_UNIT,
            )
    yield from case.not_examined()
    yield seen("none found")
