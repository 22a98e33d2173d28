"""Gates: conditions that are checked before every step.

Each gate checks the observed world and yields what is wrong, with evidence and a remedy. All
findings are reported together. Unknown counts as unhealthy.

An interrupted rollout leaves the zone in a state that would fail some gates. They accept exactly
that state (``Situation.interrupted``, ``exchanged``, ``handing_over``), so that it can resume.
"""

import re
from collections.abc import Callable, Collection, Iterator

from onebaton.core.model.facts import CORRUPTION_REMEDY, describe_bound
from onebaton.core.model.federation import warn_of_repeated_deletion
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.image import UNKNOWN_SCHEMA
from onebaton.core.model.node import Node, NodeState, machine_of
from onebaton.core.model.unknown_series import check_series
from onebaton.core.model.world import Health, Member
from onebaton.core.series.versions import version_key
from onebaton.core.util.plural import plural
from onebaton.upgrade.rollout.observed import is_machine_gone, is_stopped_and_masked, parked
from onebaton.upgrade.rollout.seeds import estimate_seed_s, find_log_window, is_seeded
from onebaton.upgrade.rollout.situation import Situation
from onebaton.zone.divergence.findings import check_data

Gate = Callable[[Situation], Iterator[Finding]]

OTHER_STRATEGY = "Set rollout.strategy to surge or one-by-one for this rollout."
START_STOPPED = (
    "Start the machines that are off, and MariaDB where it is down. Then `onebaton recover` starts "
    "the servers that have merely stopped."
)
FINALIZE_OR_UNDO = "Finalize the cut-over (`onebaton finalize`), or undo it (`onebaton rollback`)."


# The zone


def one_leader(situation: Situation) -> Iterator[Finding]:
    leaders = [m.server.name for m in situation.world.members if m.is_leader]
    if len(leaders) > 1:
        yield Finding(
            "several-leaders",
            "more than one server claims to be the leader",
            ", ".join(leaders),
            "One of them is partitioned from the others: repair the network, and wait until it "
            "follows.",
        )
    elif not situation.world.members:
        yield Finding(
            "no-servers",
            "the zone lists no server",
            "its front-end runs without Raft",
            "Set zone.single_server to that machine's own address, as `onebaton adopt` does.",
        )
    elif not leaders and situation.handing_over is None:
        answers = [
            f"{m.server.name} {m.raft.state.name.lower() if m.raft else 'does not answer'}"
            for m in situation.world.members
        ]
        yield Finding(
            "no-leader",
            "the zone has no leader",
            ", ".join(answers),
            f"{START_STOPPED}{_how_to_start_others(situation)}",
        )


def _how_to_start_others(situation: Situation) -> str:
    if twice := {m.server.name for m in situation.world.members if _is_listed_twice(situation, m)}:
        return f" Do not start {', '.join(sorted(twice))}, which the zone lists more than once."
    masked = [m.host.name for m in situation.world.members if is_stopped_and_masked(m)]
    if not masked:
        return ""
    return (
        f" Stopped and masked: {', '.join(masked)}. To start one there: `systemctl unmask "
        "opennebula && systemctl start opennebula`."
    )


def enabled(situation: Situation) -> Iterator[Finding]:
    if not situation.world.zone.enabled:
        yield Finding(
            "zone-disabled",
            "the zone is disabled",
            f"STATE of zone {situation.world.zone.id}",
            f"Enable it (`onezone enable {situation.world.zone.id}`); while it is disabled, "
            "servers can be neither added nor removed.",
        )


def configured_role(situation: Situation) -> Iterator[Finding]:
    settings, role = situation.world.settings, situation.desired.role
    if settings is None:
        return
    zone_id = situation.world.zone.id
    is_other_zone = role != "standalone" and settings.zone_id != zone_id
    if settings.federation_mode.lower() != role or is_other_zone:
        yield Finding(
            "federated",
            f"new servers would run as {role} zone {zone_id}",
            f"FEDERATION/MODE is {settings.federation_mode}, ZONE_ID {settings.zone_id}",
            "Set zone.federation and zone.id as `onebaton adopt` does for a federated zone.",
        )


def settings_known(situation: Situation) -> Iterator[Finding]:
    settings = situation.world.settings
    if settings is None:
        if situation.leader is not None:
            yield Finding(
                "settings-unknown",
                "the leader's settings are unknown",
                "one.system.config gave no answer",
                "Use oneadmin's credentials: no other user may make this call.",
            )
    elif settings.xmlrpc_timeout_ms == 0 and situation.world.solo is None:
        yield Finding(
            "no-rpc-timeout",
            "a dead server would block the others forever",
            "XMLRPC_TIMEOUT_MS is 0",
            "Set it to 1000 in the RAFT section of every oned.conf, and restart one by one.",
        )


def quorum_holds(situation: Situation) -> Iterator[Finding]:
    busy = situation.growing and situation.interrupted is not None
    if situation.leader is not None and not situation.quorum.holds and not busy:
        yield Finding(
            "no-quorum",
            "no quorum",
            str(situation.quorum),
            f"{START_STOPPED}{_how_to_start_others(situation)}",
        )


def one_vip(situation: Situation) -> Iterator[Finding]:
    holders, leader = situation.world.vip_holders, situation.leader
    # After the old leader has stopped, no machine holds it until the new leader's hook has run.
    is_stopped = any(m is situation.interrupted for m in situation.old)
    changing = situation.handing_over is not None or (is_stopped and not situation.old_leads)
    # A front-end without Raft gets it in the first step.
    is_unassigned = situation.world.solo is not None
    if len(holders) > 1:
        yield Finding(
            "vip-on-several",
            "more than one machine holds the virtual IP",
            ", ".join(holders),
            "Remove it from all machines but the leader's (`ip address del …`).",
        )
    elif not holders and not (changing or is_unassigned):
        yield Finding(
            "vip-on-none",
            "no machine holds the virtual IP",
            f"{len(situation.world.members)} members and {len(situation.world.node_facts)} further "
            "nodes checked",
            "Check the leader's RAFT_LEADER_HOOK in oned.conf, and its oned.log.",
        )
    elif holders and leader is not None and holders != (leader.host.name,):
        yield Finding(
            "vip-not-on-leader",
            "the virtual IP is not on the leader's machine",
            f"{holders[0]} holds it, {leader.host.name} leads",
            "Check the Raft hooks in oned.conf on both machines.",
        )
    elif situation.world.missing_vips and not is_unassigned:
        yield Finding(
            "vip-missing",
            f"the leader lacks the virtual IP {', '.join(situation.world.missing_vips)}",
            f"{holders[0]} leads and holds another one",
            "The vendor's hook adds one address every 10 s: check again. If this persists, compare "
            "RAFT_LEADER_HOOK in its oned.conf with zone.vip and zone.more_vips, and add the "
            "address (`ip address add …`).",
        )
    elif situation.world.vip_problem and not changing:
        yield Finding(
            "vip-silent",
            "the virtual IP does not answer",
            f"{holders[0]} leads and holds it; {situation.world.vip_problem}",
            "Neither clients nor this machine reach the zone. Check whether another machine has "
            "the address, and how the network routes it (on AWS: the node's role).",
        )


def large_enough(situation: Situation) -> Iterator[Finding]:
    listed, desired = len(situation.world.members), situation.desired.size
    if situation.growing or situation.swaps or situation.single is not None:
        # For a swap, in_place checks the size. A single server is cut over.
        return
    if min(listed, desired) == 1 and (situation.old or listed != desired):
        yield Finding(
            "zone-of-one",
            "a zone of one server cannot be rolled",
            f"{plural(listed, 'server')} listed, {desired} wanted; of two voters both "
            "are needed, so if one stops, the other cannot be elected",
            "A roll needs at least three servers, before and after it. To grow a zone of one, bake "
            "a new image (`onebaton bake --force`): a cut-over then replaces its server.",
        )


def steering(situation: Situation) -> Iterator[Finding]:
    settings, desired = situation.world.settings, situation.desired
    if settings is None or not situation.old_leads:
        return
    preferred = desired.preferred_timeout_ms
    if preferred < 2 * settings.broadcast_timeout_ms:
        yield Finding(
            "steering-too-short",
            "the preferred leader's election timeout would depose healthy leaders",
            f"{preferred} ms, and heartbeats come every {settings.broadcast_timeout_ms} ms",
            f"Set rollout.steered_election_timeout_ms to {2 * settings.broadcast_timeout_ms} "
            "or more.",
        )
    if preferred >= desired.oned.election_timeout_ms:
        yield Finding(
            "steering-too-long",
            "the preferred leader's election timeout would not win the election",
            f"{preferred} ms, and the other servers' is {desired.oned.election_timeout_ms} ms",
            "Set rollout.steered_election_timeout_ms below oned.election_timeout_ms.",
        )


# Its members


def unhealthy(situation: Situation) -> Iterator[tuple[Member, Finding]]:
    for member in situation.world.members:
        if _is_listed_twice(situation, member):
            if member is _list_entries(situation, member)[-1]:
                yield member, _listed_twice_finding(situation, member)
        elif parked(member) and not situation.is_replaced(member):
            yield member, parked_finding(member)
    limit = situation.desired.gates.max_lag_records
    for member in situation.down:
        if member is situation.interrupted or member in situation.exchanged or parked(member):
            continue
        if _is_listed_twice(situation, member):
            continue
        # Without a leader no server counts as caught up; the gate one_leader reports that.
        if situation.leader is None and member.raft is not None:
            continue
        unseen = member.health is Health.UNKNOWN
        how = "could not be examined" if unseen else f"is {member.health.value}"
        if member.lag is not None and member.lag > limit:
            how = f"is {member.lag} records behind, {limit} are allowed"
        seen = f"no answer from {member.server.endpoint}"
        if member.raft is not None:
            seen = f"{member.raft.state.name.lower()} in term {member.raft.term}"
        yield (
            member,
            Finding(
                "server-unhealthy",
                f"server {member.server.id} ({member.server.name}) {how}",
                member.problem or seen,
                how_to_heal(situation, member),
            ),
        )


def _list_entries(situation: Situation, member: Member) -> list[Member]:
    """List the zone's servers that have this member's endpoint, including itself."""
    return [m for m in situation.world.members if m.server.endpoint == member.server.endpoint]


def _is_listed_twice(situation: Situation, member: Member) -> bool:
    return len(_list_entries(situation, member)) > 1


def _listed_twice_finding(situation: Situation, member: Member) -> Finding:
    """Advise to remove an entry, never to start the server: it would answer for two voters."""
    ids = [entry.server.id for entry in _list_entries(situation, member)]
    own_id = member.facts.server_id if member.facts is not None else None
    if member.raft is not None:
        own_id = member.raft.server_id
    others = [m for m in situation.world.members if m.server.id not in ids]
    is_joining = situation.old_leads and member in situation.new and not situation.swaps
    if situation.leader is None or not all(situation.counts(other) for other in others):
        remedy = "Make all other servers healthy first, then run `onebaton doctor`."
    elif is_joining and situation.quorum.holds:
        remedy = "Run `onebaton abort`, which removes all of its entries. Then roll out again."
    elif own_id in ids and situation.quorum.holds:
        surplus = max(number for number in ids if number != own_id)
        remedy = (
            f"Its SERVER_ID is {own_id}, so remove the other entry: `onezone server-del "
            f"{situation.world.zone.id} {surplus}`."
        ) + warn_of_repeated_deletion(situation.desired.role)
    else:
        remedy = 'See "A server is listed twice" in docs/emergencies.md.'
    return Finding(
        "server-listed-twice",
        f"the zone lists {member.server.name} more than once",
        f"the servers {', '.join(map(str, ids))} have the endpoint {member.server.endpoint}",
        f"Do not start or restart oned there: one machine would count as two voters. {remedy}",
    )


def how_to_heal(situation: Situation, member: Member) -> str:
    if situation.swaps and is_stopped_and_masked(member):
        return (
            "A swap stopped this server. You can start it again: `systemctl unmask opennebula && "
            "systemctl start opennebula`."
        )
    node, command = member.node, f"`onebaton replace {member.host.name}`"
    remove = "remove the server from the zone (`onezone server-del`)."
    remove += warn_of_repeated_deletion(situation.desired.role)
    if node is None and situation.desired.names(member.server) and is_machine_gone(member):
        gone = "The platform has no machine for it."
        return f"{gone} In an unfinished rollout: {command}; otherwise {remove}"
    start = "Start opennebula.service there"
    if (log := member.facts and member.facts.database) and log.last_index > log.last_applied:
        # oned would apply these records, even if the zone has replaced them.
        name = member.host.name
        start = (
            f"Start it with the zone's log: `onebaton park {name}`, then `onebaton unpark {name}`"
        )
    if node is None:
        return f"{start}; or stop and mask it, then {remove}"
    if node.state is NodeState.VANISHED:
        return f"The platform no longer has its machine: {command}."
    if node.state is NodeState.STOPPED:
        return f"Its machine is switched off: switch it on. If it is lost: {command}."
    first = "switch it off, then " if situation.new and situation.old else ""
    return f"{start}. If the machine is lost: {first}{command}."


def parked_finding(member: Member) -> Finding:
    return Finding(
        "server-parked",
        f"server {member.server.id} ({member.server.name}) is out of service",
        member.problem or "parked, according to the marker on its machine",
        f"Return it to service first: `onebaton unpark {member.host.name}`.",
    )


def members_healthy(situation: Situation) -> Iterator[Finding]:
    return (finding for _, finding in unhealthy(situation))


def no_skipped_records(situation: Situation) -> Iterator[Finding]:
    for member in situation.world.members:
        if situation.is_replaced(member) or parked(member) or member is situation.interrupted:
            continue
        # Harmless in an old follower: the new servers were seeded from others, and it will not
        # lead again.
        if situation.new and member in situation.old and not member.is_leader:
            continue
        yield from check_data(member)


def same_term(situation: Situation) -> Iterator[Finding]:
    """All members are in the leader's term; otherwise there is, or will be, another election."""
    leader = situation.leader
    if leader is None or leader.raft is None:
        return
    for member in situation.world.members:
        if member.raft is None or member is situation.interrupted:
            continue
        if member.raft.term != leader.raft.term:
            yield Finding(
                "other-term",
                f"{member.server.name} is in another term than the leader",
                f"{member.raft.term}, and {leader.server.name} in {leader.raft.term}",
                "Wait until the election is over. If this persists, something outside of the zone "
                "asks for votes: look for a removed server or a copy that still runs.",
            )


#: How MariaDB's client reports a rejected login, and a statement that the server does not know.
_DATABASE_ERROR = re.compile(r"ERROR (1045|1064|1698)\b")


def machines_inspected(situation: Situation) -> Iterator[Finding]:
    """All machines answer over ssh: one that does not may hold the VIP, and cannot be stopped."""
    for member in situation.world.members:
        # A follower that is being replaced is removed by destroying its machine.
        is_leaving = situation.desired.replaces(member.node) and not member.is_leader
        if member.facts is None and situation.counts(member) and not is_leaving:
            why = situation.world.why_uninspected(member.host)
            remedy = (
                "Check that the machine runs, that its ssh port is open, and that it accepts the "
                "key in ssh.key. If it shows another host key, find out first which machine "
                "answers."
            )
            if _DATABASE_ERROR.search(why):
                remedy = (
                    "Its database has to be MariaDB, not MySQL, and root has to log in to it "
                    "without being asked for a password: by the socket, or by /root/.my.cnf."
                )
            if "(SQLite)" in why:
                remedy = f"If its SQLite file is corrupt: {CORRUPTION_REMEDY}"
            what = f"the machine of {member.server.name} cannot be inspected"
            yield Finding("machine-uninspected", what, why, remedy)


def no_bound_objects(situation: Situation) -> Iterator[Finding]:
    """The cut-over of a single server writes its address into them; of several, it cannot."""
    for member in situation.old:
        if member is not situation.single and member.facts and member.facts.bound_objects:
            yield bound_finding(member.host.name, member.facts.bound_objects)


def bound_finding(name: str, objects: Collection[str]) -> Finding:
    return Finding(
        "local-hypervisor",
        f"the zone has a hypervisor that works only while {name} leads",
        f"no address of a machine is in {describe_bound(objects)}",
        "Name each such host by its machine's address (`onehost rename ID ADDRESS`). Move each "
        "such datastore to shared storage, or set its BRIDGE_LIST to that address "
        "(`onedatastore update`).",
    )


# Databases, and what new nodes are seeded with


def log_window(situation: Situation) -> Iterator[Finding]:
    """The leader keeps its log long enough: a seed needs every record that was written after it."""
    settings, budget = situation.world.settings, find_log_window(situation)
    seeded = (
        situation.node_of(spec) is not None and is_seeded(situation, spec)
        for spec in situation.targets
    )
    if settings is None or budget is None or all(seeded):
        return
    seed_s = estimate_seed_s(situation)
    expected = situation.world.records_per_second * seed_s
    if expected >= budget:
        yield Finding(
            "log-too-short",
            "the leader may delete records that new servers still need",
            f"{situation.world.records_per_second:.1f} records/s for {seed_s:.0f} s are "
            f"{expected:.0f}, and LOG_RETENTION {settings.log_retention} leaves {budget:.0f}",
            "Retry under a lower write load, or raise LOG_RETENTION.",
        )


def secrets_readable(situation: Situation) -> Iterator[Finding]:
    source = situation.source
    if source is not None and source.facts is not None and source.facts.secret_digest is None:
        yield Finding(
            "secrets-unreadable",
            f"the secrets of {source.host.name} cannot be read",
            "no digest of /var/lib/one/.one",
            "Give the ssh user permission to read it.",
        )


def seeds_replaceable(situation: Situation) -> Iterator[Finding]:
    for member in situation.down:
        spec = situation.target_of(member)
        if spec is None or member.facts is None or not member.facts.oned_active:
            continue
        if not situation.is_up(spec) or situation.leader is None or is_seeded(situation, spec):
            continue
        if member.facts.database is None:
            yield Finding(
                "database-silent",
                f"the database of {member.server.name} does not answer",
                "oned runs there, and its log position cannot be read",
                "Start mariadb.service on it, then run the same command again.",
            )
        else:
            yield Finding(
                "seed-outdated",
                f"{member.server.name} runs on a database that cannot catch up",
                "the leader no longer holds the records that it lacks, or its secrets differ",
                "Stop opennebula.service on it, so that it can be reseeded.",
            )


def supervisors_ready(situation: Situation) -> Iterator[Finding]:
    """No node joins if its supervisor cannot protect it. A member may be replaced for that."""
    for spec in situation.waiting:
        if (facts := situation.facts_of(spec)) is not None and facts.supervisor_problem:
            yield supervisor_finding(spec.name, facts.supervisor_problem)


def supervisor_finding(name: str, problem: str) -> Finding:
    return Finding(
        "supervisor-unable",
        f"the supervisor on {name} cannot do its job",
        problem,
        "Correct that. The supervisor notices it within a minute.",
    )


# The desired image


def same_schema(situation: Situation) -> Iterator[Finding]:
    """The desired image has the zone's database schema: ``oned`` starts on no other."""
    required = situation.desired.image.schema
    if required == UNKNOWN_SCHEMA:
        yield Finding(
            "image-schema-unknown",
            "the database schema of the target image is unknown",
            f"{situation.desired.image.short} was never booted to read it",
            "Bake it again (`onebaton bake --force`).",
        )
        return
    others: dict[str, list[str]] = {}
    for member in situation.world.members:
        if member.facts is None or not situation.counts(member):
            continue
        if member.facts.schema is None:
            yield schema_unknown(member)
        elif member.facts.schema != required:
            others.setdefault(str(member.facts.schema), []).append(member.server.name)
    if others:
        seen = "; ".join(f"{', '.join(names)}: {schema}" for schema, names in others.items())
        version = situation.desired.image.version
        yield Finding(
            "other-schema",
            "the target image has another database schema: this is a cut-over, not a roll",
            f"{seen}; {version} requires {required}",
            "`onebaton rollout` carries it out once it was rehearsed (`onebaton rehearse --version "
            f"{version}`). Or choose a version of the same schema.",
        )


def schema_unknown(member: Member) -> Finding:
    return Finding(
        "schema-unknown",
        f"the database schema of {member.server.name} is unknown",
        "onedb version gave no answer there",
        "Run `onedb version -v` on it as oneadmin.",
    )


def not_revoked(situation: Situation) -> Iterator[Finding]:
    """Skipped without a leader: the zone serves only after the hand-over is finished."""
    if situation.desired.revoked and situation.leader is not None:
        yield revoked(situation)


def revoked(situation: Situation) -> Finding:
    image = situation.desired.image
    return Finding(
        "image-revoked",
        f"the image {image.short} was revoked",
        situation.desired.revoked,
        f"Bake {image.version} again (`onebaton bake`), or choose another version. To undo an "
        "unfinished rollout to it, run `onebaton abort`.",
    )


def series_known(situation: Situation) -> Iterator[Finding]:
    if not situation.desired.is_clone:
        yield from check_series(situation.desired.image.version)


def not_older(situation: Situation) -> Iterator[Finding]:
    """An older release is a valid target, unless it has another schema: no migrator goes back."""
    desired = situation.desired.image.version
    running = {m.version: m.server.name for m in situation.world.members if m.version is not None}
    newest = max(running, key=version_key, default=desired)
    if situation.changes_schema and version_key(newest) > version_key(desired):
        yield Finding(
            "image-older",
            "the target image has an older database schema than the zone",
            f"{running[newest]} runs {newest}, the image has {desired}",
            how_to_go_back(situation, newest),
        )


def how_to_go_back(situation: Situation, running: str) -> str:
    if situation.world.kept_servers:
        way = "The last cut-over is not final, so `onebaton rollback` can undo it."
    else:
        way = (
            "OpenNebula cannot downgrade a database. Only `onebaton restore` of a backup from "
            "before the upgrade goes back, and loses all later writes."
        )
    return f"Set image.version to {running} again, or to another release of its schema. {way}"


# Places of the new nodes, and servers outside of the zone


def places_free(situation: Situation) -> Iterator[Finding]:
    """Names and addresses of the new nodes are free; a swap takes over those of the old ones."""
    yield from no_overlap_with_kept(situation)
    if situation.swaps:
        yield from in_place(situation)
        return
    yield from enough_addresses(situation)
    for spec in situation.targets:
        for member in situation.world.members:
            server = member.server
            if server.address == spec.address and situation.node_of(spec) is None:
                yield Finding(
                    "address-in-use",
                    f"the address of the new node {spec.name} is in use",
                    f"server {server.id} ({server.name}) answers at {server.endpoint}",
                    "Both generations' addresses hold servers: finish or abort the rollout that "
                    "brought them there, or configure other addresses.",
                )
            elif server.name == spec.name and server.address != spec.address:
                yield Finding(
                    "name-in-use",
                    f"the name of the new node {spec.name} is in use",
                    f"server {server.id} at {server.endpoint}",
                    "OpenNebula does not refuse a second server with the same name: rename that "
                    "one.",
                )


def enough_addresses(situation: Situation) -> Iterator[Finding]:
    if len(situation.targets) < situation.desired.size:
        yield Finding(
            "too-few-addresses",
            f"network.generations.{situation.slot} has too few addresses",
            f"{len(situation.targets)} of {situation.desired.size}",
            "Add addresses there in the configuration.",
        )


def no_overlap_with_kept(situation: Situation) -> Iterator[Finding]:
    if situation.needs_cut_over:  # then no_kept_generation refuses for every node that is kept
        return
    names = {node.spec.name for node in situation.kept}
    taken = [
        spec.name
        for spec in situation.targets
        if spec.name in names or spec.address in situation.kept_addresses
    ]
    if taken:
        yield Finding(
            "places-occupied",
            "the old generation of a cut-over uses the new nodes' addresses",
            f"needed: {', '.join(taken)}",
            FINALIZE_OR_UNDO,
        )


def strays(situation: Situation) -> Iterator[tuple[Node, Finding]]:
    """Unlisted nodes whose ``oned`` can request votes, unlike a waiting server or a stand-by."""
    listed = {m.server.address for m in situation.world.members}
    for node in situation.world.nodes:
        facts = situation.world.node_facts.get(node.spec.name)
        if node.spec.address in listed or facts is None or facts.has_no_voting_peers:
            continue
        if facts.oned_active:
            finding = Finding(
                "stray-server",
                f"oned runs on {node.spec.name}, which is not in the zone",
                f"opennebula.service is active at {node.spec.address}",
                "It takes part in elections although it is not listed. Stop and mask the unit "
                "there.",
            )
            yield node, finding


def no_strays(situation: Situation) -> Iterator[Finding]:
    """No server runs outside of the zone: its elections would replace a healthy leader.

    A server that a cut-over stopped permanently would also accept writes that the zone never gets.
    """
    yield from (finding for _, finding in strays(situation))
    ours = {node.spec.address for node in situation.world.nodes}
    for server in situation.world.kept_servers:
        facts = situation.world.node_facts.get(machine_of(server, situation.world.nodes).name)
        if server.address not in ours and facts is not None and facts.oned_active:
            yield Finding(
                "kept-server-runs",
                f"oned runs on {server.name}, which the last cut-over stopped permanently",
                f"opennebula.service is active at {server.address}",
                "It may accept writes that the zone never gets. Stop and mask the unit there.",
            )


# A swap


def same_schema_only(situation: Situation) -> Iterator[Finding]:
    if situation.swaps and situation.changes_schema and not any(not_older(situation)):
        image = situation.desired.image
        yield Finding(
            "swap-changes-schema",
            "a change of the database schema cannot be swapped",
            f"the zone has schema {situation.schema}, {image.version} requires {image.schema}; the "
            "old machines have to stay until the cut-over is final, at their addresses",
            "Set rollout.strategy to surge: the cut-over brings the new generation up beside the "
            "old one.",
        )


def in_place(situation: Situation) -> Iterator[Finding]:
    """A swap needs the desired size, and every server on a node of ours in one generation."""
    yield from same_schema_only(situation)
    members, size = situation.world.members, situation.desired.size
    if len(members) < 3 and situation.old:
        yield Finding(
            "swap-too-small",
            f"a zone of {'one server' if len(members) == 1 else 'two servers'} cannot be swapped",
            f"{len(members)} listed; while a machine is re-created its server is down, and the "
            "others have no majority",
            f"{OTHER_STRATEGY} A single server is then replaced by a cut-over.",
        )
    elif len(members) != size or len(situation.targets) < size:
        yield Finding(
            "swap-changes-size",
            "a swap cannot change the size of the zone",
            f"{plural(len(members), 'server')} listed, {size} wanted, "
            f"{plural(len(situation.targets), 'address', 'addresses')} in "
            f"generation {situation.slot}",
            f"{OTHER_STRATEGY} But finish a rollout with the strategy that it began with.",
        )
    for member in members:
        server, node, spec = member.server, member.node, situation.place_of(member)
        if spec is None or spec.name != server.name or (node and node.spec.name != spec.name):
            yield Finding(
                "swap-out-of-place",
                f"server {server.id} ({server.name}) is not at an address of generation "
                f"{situation.slot}",
                f"it answers at {server.endpoint}",
                f"A swap takes over names and addresses of network.generations. {OTHER_STRATEGY}",
            )
        elif node is None and not is_machine_gone(member):
            yield Finding(
                "swap-unmanaged",
                f"the machine of {server.name} is not managed by onebaton",
                f"the platform holds none at {server.address}",
                f"It cannot be re-created in place. {OTHER_STRATEGY}",
            )


GATES: tuple[Gate, ...] = (
    one_leader,
    enabled,
    configured_role,
    settings_known,
    members_healthy,
    no_skipped_records,
    quorum_holds,
    same_term,
    machines_inspected,
    one_vip,
    same_schema,
    not_older,
    not_revoked,
    series_known,
    large_enough,
    steering,
    log_window,
    secrets_readable,
    places_free,
    no_strays,
    no_bound_objects,
    seeds_replaceable,
    supervisors_ready,
)


def require_gates(
    situation: Situation,
    *,
    but: Collection[Gate] = (),
    also: Collection[Gate] = (),
    retry_command: str = "onebaton plan",
) -> None:
    """Check all gates except ``but``, plus ``also``; raise a RefusedError with any findings."""
    counted = (*(gate for gate in GATES if gate not in but), *also)
    found = [finding for gate in counted for finding in gate(situation)]
    refuse_if_any(situation.desired.zone, found, retry_command=retry_command)
