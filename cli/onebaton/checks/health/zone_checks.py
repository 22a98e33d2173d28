"""The doctor's checks of the zone, its servers, and the settings that Raft depends on."""

from collections.abc import Iterator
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
from onebaton.checks.health.evidence import (
    against,
    amount,
    bake_remedy,
    differing,
    list_by_name,
    list_timeouts,
    list_values,
    machines_by_value,
)
from onebaton.core.model.facts import Unknown, is_same_charset
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.node import NodeState
from onebaton.core.model.topology import explain_topology
from onebaton.core.model.world import Health
from onebaton.core.series.catalogue import supports_grpc
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.upgrade.cutover.rules import CUT_GATES, rehearsed
from onebaton.upgrade.rollout import gates
from onebaton.upgrade.rollout.federation_gates import check_zones
from onebaton.upgrade.rollout.seeds import estimate_seed_s
from onebaton.upgrade.rollout.situation import Situation

#: Defaults of ELECTION_TIMEOUT_MS and BROADCAST_TIMEOUT_MS (docs/opennebula.md, "Elections").
ELECTION_MS, BROADCAST_MS = 5000, 500
#: A log grows past LOG_RETENTION between purges; at this many times of it, purging does not work.
LOG_FACTOR = 2
#: Number of operations in flight that are named.
NAMED = 5
ZONE = "the zone"


@check("leader", because="two leaders mean a split zone, and without a leader all writes fail")
def leader(case: DoctorInputs) -> Iterator[Finding]:
    """Exactly one server leads."""
    yield from from_gate(gates.one_leader(case.situation), ZONE)
    found = case.situation.leader
    if found is None or found.raft is None:
        yield seen("a hand-over by onebaton is under way")
    elif found.server.is_solo:
        yield seen(f"{found.server.name} is a single front-end without Raft")
    else:
        yield seen(f"{found.server.name} leads in term {found.raft.term}")


@check("quorum", because="every listed server is a voter, and a new one counts as dead at first")
def quorum(case: DoctorInputs) -> Iterator[Finding]:
    """A majority of the listed servers is healthy."""
    yield from from_gate(gates.quorum_holds(case.situation))
    if case.situation.leader is None and case.situation.handing_over is None:
        yield from unknown([ZONE], "it has no leader")
    yield seen(str(case.situation.quorum))


@check("members", because="a roll with one failed server can lose the quorum permanently")
def members(case: DoctorInputs) -> Iterator[Finding]:
    """Every server is healthy."""
    for member, finding in gates.unhealthy(case.situation):
        if member.health is not Health.LAGGING:
            yield from from_gate([finding], member.server.name, member.host.name)
    yield seen(", ".join(f"{m.server.name} {m.health.value}" for m in case.members))


@check("lag", because="a follower that lacks purged records looks healthy and never catches up")
def lag(case: DoctorInputs) -> Iterator[Finding]:
    """Every follower is in sync with the leader."""
    found = gates.unhealthy(case.situation)
    yield from from_gate(what for member, what in found if member.health is Health.LAGGING)
    silent = [m.server.name for m in case.answering if m.lag is None]
    yield from unknown(silent, "it did not answer with its log index")
    followers = [m for m in case.members if not m.is_leader and m.lag is not None]
    lags = ", ".join(f"{m.server.name} {m.lag}" for m in followers)
    yield seen(f"records behind: {lags or 'there is no follower'}")


@check("term", because="a removed server or a copy that is running can depose the leader")
def term(case: DoctorInputs) -> Iterator[Finding]:
    """The term does not change and is the same on all servers."""
    yield from from_gate(gates.same_term(case.situation))
    risen, silent, terms = [], [], set()
    for member in case.answering:
        later = case.checkup.readings.get(member.server.id)
        if member.raft is None or later is None:
            silent.append(member.server.name)
            continue
        terms.add(later.term)
        if later.term != member.raft.term:
            risen.append(f"{member.server.name} from {member.raft.term} to {later.term}")
    window = f"within {case.checkup.window_s:.1f} s"
    if risen:
        yield blocker(
            f"the term changed {window}",
            ", ".join(risen),
            "Wait until it is stable. If it keeps rising, a server outside the zone asks for "
            "votes: stop and mask the oned of every removed server and every copy.",
        )
    yield from unknown(silent, "its term could not be read twice")
    yield seen(f"term {list_values(sorted(terms))} of all, twice {window}")


@check("views", because="a server does not learn of members that were added after its start")
def views(case: DoctorInputs) -> Iterator[Finding]:
    """All servers list the same zone."""
    leads, readings = case.situation.leader, case.checkup.readings
    if leads is not None and leads.server.id in readings:
        # Read at the same moment: a server may have come or gone since the observation.
        right = readings[leads.server.id].servers
    else:
        right = tuple(sorted(server.id for server in case.situation.world.zone.servers))
    for member in case.answering:
        later = readings.get(member.server.id)
        if later is not None and later.servers != right:
            yield blocker(
                f"{member.server.name} does not list the same servers as the leader",
                f"it lists the servers {list_values(later.servers)}, "
                f"the leader {list_values(right)}",
                "If this persists, restart opennebula.service there while the others are healthy.",
            )
    silent = [m.server.name for m in case.answering if m.server.id not in readings]
    yield from unknown(silent, "it did not answer when it was asked again")
    yield seen(f"all list the servers {list_values(right)}")


@check("strays", because="a removed server that still runs deposes the leader repeatedly")
def strays(case: DoctorInputs) -> Iterator[Finding]:
    """No oned runs outside of the zone."""
    yield from from_gate(gates.no_strays(case.situation))
    world, ours = case.situation.world, {node.spec.address for node in case.situation.world.nodes}
    kept = [server.name for server in world.kept_servers if server.address not in ours]
    silent = [name for name in kept if name in world.unseen]
    if silent:
        yield warning(
            f"{', '.join(silent)} was not seen since the cut-over",
            "it does not answer over ssh",
            "Leave it off, or ensure that opennebula.service stays stopped and masked there.",
        )
    yield seen(f"{len(case.situation.world.node_facts)} other nodes checked")


@check("log", because="a deposed leader may silently apply a write that no other server confirmed")
def log(case: DoctorInputs) -> Iterator[Finding]:
    """All servers have the same data, and every write of the log."""
    yield from from_gate(gates.no_skipped_records(case.situation))
    applied = case.facts(lambda facts: facts.database.last_applied if facts.database else None)
    yield from case.others_unknown(applied, "its logdb could not be read")
    yield seen(f"applied up to record: {list_by_name(applied)}")


@check("vip", because="a leader that is cut off keeps the address while the next one takes it too")
def vip(case: DoctorInputs) -> Iterator[Finding]:
    """The leader's machine alone holds the virtual IP."""
    yield from from_gate(gates.one_vip(case.situation))
    world = case.situation.world
    listed = {m.host.name for m in case.members}
    nodes = [n.spec.name for n in world.nodes if n.state is NodeState.RUNNING]
    silent = [m.host.name for m in case.members if m.facts is None]
    silent += [name for name in nodes if name not in listed and name not in world.node_facts]
    yield from unknown(silent, "it could not be examined, and may hold the address")
    holders = ", ".join(world.vip_holders) or "no machine until the rollout's first step"
    yield seen(f"{', '.join(a for _, a in case.hook.vips)} on {holders}")


@check("secrets", because="a wrong one_auth yields term 4294967295, which deposes the leader")
def secrets(case: DoctorInputs) -> Iterator[Finding]:
    """All servers have the same secrets."""
    yield from from_gate(gates.secrets_readable(case.situation))
    digests = case.facts(lambda facts: facts.secret_digest)
    groups = machines_by_value(digests)
    if len(groups) > 1:
        files = differing({name: exam.secret_files for name, exam in case.machines.items()})
        yield blocker(
            "the secrets of the servers differ",
            "; ".join(f"{file}: {against(names)}" for file, names in files) or against(groups),
            "If `onebaton password` was interrupted, run it again. Otherwise, find out which "
            "server is right. Make these files in /var/lib/one/.one the same on the others: copy "
            "them, and remove those that it does not have.",
        )
    yield from case.others_unknown(digests, "no digest of /var/lib/one/.one")
    yield seen(f"one digest of /var/lib/one/.one on {len(digests)} machines")


@check("schema", because="oned starts only on exactly the schema that it was built for")
def schema(case: DoctorInputs) -> Iterator[Finding]:
    """All databases have one schema."""
    schemas = case.facts(lambda facts: facts.schema)
    if len(set(schemas.values())) > 1:
        yield blocker(
            "the databases have different schemas",
            list_by_name(schemas),
            "Find out first how that happened: one of them was migrated alone.",
        )
    yield from case.others_unknown(schemas, "no OpenNebula database was seen")
    yield seen(f"schema {list_values(set(schemas.values()))} on {len(schemas)} machines")


@cloud_check(
    "encoding",
    because="onebaton replays log records and migrates rows in the database's character set",
)
def encoding(case: CloudInputs) -> Iterator[Finding]:
    """The connections of oned have the character set of its database."""
    for name, machine in case.machines.items():
        used, stored = machine.encoding, machine.database_charset
        if used and stored and not is_same_charset(used, stored):
            yield blocker(
                f"oned on {name} uses another character set than its database has",
                f"DB/ENCODING is {machine.encoding}, the database's is {machine.database_charset}",
                "Text that is not ASCII would be corrupted. Convert the database and its tables, "
                "until oned reads all names correctly without ENCODING in oned.conf.",
            )
    yield from case.not_examined()
    yield seen("DB/ENCODING is not set, or is the database's")


@cloud_check(
    "topology", because="onebaton copies the local database, and must be able to stop a server"
)
def topology(case: CloudInputs) -> Iterator[Finding]:
    """Each server has its own local database, and no cluster manager fails it over."""
    for name, machine in case.machines.items():
        yield from explain_topology(name, machine.topology)
    yield from case.not_examined()
    yield seen("the databases are local; no Pacemaker, keepalived, Galera or DRBD is involved")


@check("versions", because="versions should be mixed only during a roll", blocks=False)
def versions(case: DoctorInputs) -> Iterator[Finding]:
    """All servers run the version that is installed."""
    installed = {m.server.name: m.version for m in case.members if m.version is not None}
    if len(set(installed.values())) > 1:
        yield warning(
            "the servers run different versions",
            list_by_name(installed),
            "Finish the rollout that is under way, or roll all of them to one image.",
        )
    leads = case.situation.leader
    reading = case.checkup.readings.get(leads.server.id) if leads is not None else None
    runs = reading.version if reading is not None else None
    if leads is not None and leads.version and runs not in (None, leads.version):
        yield warning(
            f"{leads.server.name} runs another version than is installed",
            f"{runs} answers, the package is {leads.version}",
            "It was upgraded in place and not restarted: roll it to a baked image.",
        )
    silent = [m.server.name for m in case.answering if m.version is None]
    yield from unknown(silent, "its package was not seen over ssh")
    yield seen(f"all run {list_values(sorted(set(installed.values())))}")


@check("grpc", because="followers refuse gRPC if the leader has no ENDPOINT_GRPC", blocks=False)
def grpc(case: DoctorInputs) -> Iterator[Finding]:
    """Servers that speak gRPC are listed with their gRPC endpoint."""
    speaking = [m for m in case.members if supports_grpc(m.version or "") and not m.server.is_solo]
    for member in speaking:
        if not member.server.grpc:
            yield warning(
                f"{member.server.name} is listed without its gRPC endpoint",
                f"server {member.server.id} has no ENDPOINT_GRPC",
                "The next rollout adds the endpoint.",
            )
    yield seen(f"{plural(len(speaking), 'server speaks', 'servers speak')} gRPC")


@check("target", because="a new schema needs a rehearsal, and no database can be downgraded")
def target(case: DoctorInputs) -> Iterator[Finding]:
    """The zone can be upgraded to the target image."""
    image = case.situation.desired.image
    if not case.baked:
        yield warning(
            f"there is no image of OpenNebula {image.version} to roll to",
            "whether the zone can be rolled to it is unknown",
            bake_remedy(image.version),
        )
        return
    situation = case.situation
    if not situation.changes_schema:
        yield from from_gate(gates.same_schema(situation))
    elif not situation.cutting and not any(gates.not_older(situation)):
        yield from _judge_cut_over(situation)
    for gate in (gates.not_older, gates.not_revoked):
        yield from from_gate(gate(situation))
    yield seen(f"{image.name} requires schema {image.schema}")


def _judge_cut_over(situation: Situation) -> Iterator[Finding]:
    image, is_rehearsed = situation.desired.image, situation.desired.cut.rehearsal is not None
    if not is_rehearsed:
        yield blocker(
            "the upgrade changes the database schema, so it is rehearsed first",
            f"the zone has schema {situation.schema}; {image.version} requires {image.schema}",
            f"Run `onebaton rehearse --version {image.version}`; production is only read.",
            by_gate=True,
            is_next_step=True,
        )
    for gate in (*CUT_GATES, gates.same_schema_only):
        if is_rehearsed or gate is not rehearsed:
            yield from from_gate(gate(situation))


@check("places", because="OpenNebula adds a second server of the same name without a warning")
def places(case: DoctorInputs) -> Iterator[Finding]:
    """No server or node has the new nodes' names and addresses."""
    yield from from_gate(gates.places_free(case.situation))
    addresses = list_values(spec.address for spec in case.situation.targets)
    yield seen(f"generation {case.situation.slot}: {addresses}")


@check("size", because="a zone of two servers needs both of them")
def size(case: DoctorInputs) -> Iterator[Finding]:
    """One server can stop without stopping the zone."""
    yield from from_gate(gates.large_enough(case.situation))
    listed, desired = len(case.members), case.situation.desired.size
    if listed < desired and case.situation.single is None:
        yield warning(
            f"the zone has {listed} of {desired} servers",
            str(case.situation.quorum),
            "`onebaton rollout` brings it to its size.",
        )
    yield seen(plural(listed, "server"))


@check("under-way", because="a rollout would treat a machine that is being replaced as new")
def under_way(case: DoctorInputs) -> Iterator[Finding]:
    """No other change has to be finished first."""
    world, change = case.situation.world, case.under_way
    if change.run:
        remedy = "Wait until it ends: only one run is allowed at a time."
        yield blocker("a run is under way", change.run, remedy)
    yield from change.against_rollout(case.situation.desired, world)
    yield seen(change.describe(world) or "nothing is unfinished")


@check("plan", because="a rollout plans first, and is refused for the same reasons")
def plan(case: DoctorInputs) -> Iterator[Finding]:
    """The repository and the platform allow a plan."""
    yield from from_gate(case.plan_refusals or ())
    is_tried = case.plan_refusals is not None
    yield seen("a plan was made" if is_tried else "it is tried once nothing else blocks")


@check("seeds", because="the leader keeps only LOG_RETENTION records, and sends no snapshot")
def seeds(case: DoctorInputs) -> Iterator[Finding]:
    """No server runs on a database that cannot catch up."""
    yield from from_gate(gates.seeds_replaceable(case.situation))
    yield seen("no database has to be copied again")


@check("transients", because="a failover interrupts operations in flight", blocks=False)
def transients(case: DoctorInputs) -> Iterator[Finding]:
    """No operation on a VM or an image is in flight."""
    listed = case.checkup.transients
    if listed is None:
        yield from unknown(["VMs and images"], "the zone did not list them")
        return
    if listed.found:
        yield warning(
            f"{len(listed.found)} operations on VMs and images are in flight",
            name_some([f"{t.kind} {t.id} ({t.name}) {t.state}" for t in listed.found], NAMED),
            "A planned leader change hands them over, or waits for them.",
        )
    if not listed.complete:
        remedy = "Check `onevm list` and `oneimage list` before the leader changes."
        yield from unknown(["all VMs and images"], f"only {listed.looked_at} were checked", remedy)
    yield seen(f"{listed.looked_at} active VMs and images checked")


@check("stranded", because="OpenNebula never resumes a former leader's operations", blocks=False)
def stranded(case: DoctorInputs) -> Iterator[Finding]:
    """No failover has left an operation unfinished."""
    found = case.checkup.stranded
    if isinstance(found, Unknown):
        yield from unknown(["operations"], found.reason)
    elif found:
        yield warning(
            f"a failover has stranded {plural(len(found), 'operation')}",
            name_some(found, NAMED),
            "Run `onebaton recover`.",
        )
    yield seen("none was found")


@check("rollback", because="the old release cannot hold all that the new one can", blocks=False)
def rollback_keeps_writes(case: DoctorInputs) -> Iterator[Finding]:
    """A quick search finds no obstacle to a rollback."""
    found = case.checkup.rollback_obstacles
    if isinstance(found, Unknown):
        yield from unknown([ZONE], found.reason)
        return
    for one in found or ():
        yield warning(f"a rollback cannot keep the writes: {one.what}", one.evidence, one.remedy)
    yield seen("no old generation is kept" if found is None else "no obstacle was found")


def _settings_unseen(case: DoctorInputs) -> Iterator[Finding]:
    if case.situation.world.settings is None:
        yield from unknown([ZONE], "one.system.config of the leader gave no answer")


@check("zone-state", because="a disabled zone refuses writes, addserver and delserver")
def zone_state(case: DoctorInputs) -> Iterator[Finding]:
    """The zone is enabled."""
    yield from from_gate(gates.enabled(case.situation))
    yield seen(f"STATE of zone {case.situation.world.zone.id}")


@check("federation", because="a federated zone has rules of its own")
def federation(case: DoctorInputs) -> Iterator[Finding]:
    """The zone is standalone, or its federation is ready."""
    situation, zones = case.situation, case.zones
    yield from from_gate(gates.configured_role(situation))
    yield from _settings_unseen(case)
    if isinstance(zones, Unknown):
        yield from unknown([situation.desired.zone], zones.reason)
        return
    # Once a new server leads, the zone is completed whatever the others do.
    is_completing = bool(situation.new) and not situation.old_leads
    for found in check_zones(situation, zones):
        yield replace(found, verdict=Verdict.WARNING) if is_completing else found
    if settings := situation.world.settings:
        yield seen(", ".join(map(str, zones)) or f"FEDERATION/MODE is {settings.federation_mode}")


@check("xmlrpc-timeout", because="with XMLRPC_TIMEOUT_MS 0 one dead server blocks all elections")
def xmlrpc_timeout(case: DoctorInputs) -> Iterator[Finding]:
    """Calls between servers have a timeout."""
    yield from from_gate(gates.settings_known(case.situation))
    timeouts = {name: machine.xmlrpc_timeout_ms for name, machine in case.machines.items()}
    for name, timeout_ms in timeouts.items():
        if timeout_ms == 0 and case.situation.world.solo is None:
            yield blocker(
                f"oned on {name} would wait for a dead server for ever",
                "XMLRPC_TIMEOUT_MS is 0 in its oned.conf",
                "Set it to 1000 in the RAFT section there, and restart opennebula.service.",
            )
    yield from case.not_examined()
    yield seen(f"XMLRPC_TIMEOUT_MS: {list_timeouts(timeouts)}")


@check(
    "election-timeout",
    because="an ELECTION_TIMEOUT_MS near BROADCAST_TIMEOUT_MS starts needless elections",
)
def election_timeout(case: DoctorInputs) -> Iterator[Finding]:
    """No server starts an election while the leader is healthy."""
    yield from from_gate(gates.steering(case.situation))
    wanted_ms = case.situation.desired.oned.election_timeout_ms
    settings = case.situation.world.settings
    zone_wide_ms = settings.broadcast_timeout_ms if settings is not None else BROADCAST_MS
    timeouts = {m.host.name: m.facts.election_timeout_ms for m in case.members if m.facts}
    for name, election_ms in timeouts.items():
        machine = case.machines.get(name)
        own_ms = machine.broadcast_timeout_ms if machine is not None else None
        broadcast_ms = zone_wide_ms if own_ms is None else own_ms
        if (ELECTION_MS if election_ms is None else election_ms) < 2 * broadcast_ms:
            yield blocker(
                f"{name} would stand for election against a healthy leader",
                f"ELECTION_TIMEOUT_MS is {election_ms}, BROADCAST_TIMEOUT_MS {broadcast_ms}",
                f"Set the first to {2 * broadcast_ms} or more, and restart opennebula.service.",
            )
        elif election_ms not in (None, wanted_ms):
            yield warning(
                f"{name} has another election timeout than is configured",
                f"ELECTION_TIMEOUT_MS is {election_ms}, oned.election_timeout_ms {wanted_ms}",
                "An interrupted hand-over leaves that: run the rollout again, or set it.",
            )
    yield from case.others_unknown(timeouts, "it could not be examined")
    yield seen(
        f"ELECTION_TIMEOUT_MS: {list_timeouts(timeouts)}; heartbeats every {zone_wide_ms} ms"
    )


@check("log-window", because="a copy more than LOG_RETENTION records behind never catches up")
def log_window(case: DoctorInputs) -> Iterator[Finding]:
    """A new server can catch up after the database was copied to it."""
    yield from from_gate(gates.log_window(case.situation))
    yield from _settings_unseen(case)
    if settings := case.situation.world.settings:
        rate, lasts_s = case.situation.world.records_per_second, estimate_seed_s(case.situation)
        yield seen(
            f"{rate:.1f} records/s for {lasts_s:.0f} s, LOG_RETENTION {settings.log_retention}"
        )


@check("logdb", because="the whole logdb is copied to each new server", blocks=False)
def logdb(case: DoctorInputs) -> Iterator[Finding]:
    """The log is purged."""
    settings = case.situation.world.settings
    sizes, silent = [], []
    for name, machine in case.machines.items():
        records = machine.logdb_records
        if records is None or machine.logdb_bytes is None:
            silent.append(name)
            continue
        sizes.append(f"{name} {records} records, {amount(machine.logdb_bytes)}")
        if settings is not None and records > LOG_FACTOR * settings.log_retention:
            yield warning(
                f"the log on {name} is not purged",
                f"{records} records, and LOG_RETENTION is {settings.log_retention}",
                "Check LOG_PURGE_TIMEOUT and LIMIT_PURGE in oned.conf, and oned.log: a "
                "follower that lags keeps the leader from purging.",
            )
    yield from case.not_examined()
    yield from unknown(silent, "its database does not answer")
    yield from _settings_unseen(case)
    yield seen("; ".join(sizes))
