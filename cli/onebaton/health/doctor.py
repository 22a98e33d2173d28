"""Checks a zone before a rollout: what must be true, why it matters, and how to repair it.

A check is a function with ``@check``. Its docstring says what has to be true, and ``because`` says
why; users see both. It yields a result for each thing that is wrong or unknown, and at the end what
it saw, which is shown only if nothing else was found. Checks do no input or output:
:func:`check_up` has read everything before.

A rollout has conditions of its own, its gates (:mod:`onebaton.rollout.gates`). A check calls the
gate instead of repeating its condition, and adds what the gate does not look at. A rollout also
asks the doctor, and is refused for any blocker that no gate found (:func:`in_the_way`).
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from typing import TypeVar

from onebaton.config.inventory import is_accepted
from onebaton.errors import OnebatonError
from onebaton.model import (
    HOOKS,
    VENDORS_HOOK,
    ConfigChange,
    Examination,
    FrontEndFacts,
    Health,
    Host,
    Member,
    NodeState,
    RaftHook,
    Transients,
    Undecided,
    World,
    is_same_charset,
    speaks_grpc,
)
from onebaton.parallel import meanwhile, on_each
from onebaton.ports import Clock, ZoneApi
from onebaton.rollout import gates
from onebaton.rollout.gates import Finding
from onebaton.rollout.progress import AT_REST, UnderWay
from onebaton.rollout.situation import Situation, Wanted

#: ELECTION_TIMEOUT_MS and BROADCAST_TIMEOUT_MS where nothing is set (docs/opennebula.md,
#: "Elections").
ELECTION_MS, BROADCAST_MS = 5000, 500
#: A log grows past LOG_RETENTION between purges; at this many times of it, purging does not work.
LOG_FACTOR = 2
#: With less free disk space than this, a database is about to stop.
LEAST_FREE_BYTES = 256 << 20
#: Largest difference between the clocks of two machines that is accepted.
CLOCK_S = 2.0
#: How many operations in flight are listed by name.
NAMED = 5
#: Of active VMs and of images, at most this many each are looked at.
TRANSIENTS_LIMIT = 5000

#: Examines machines; the result has, by name, what was found or why nothing was.
Examine = Callable[[Sequence[Host]], Mapping[str, Examination | str]]
T = TypeVar("T")
_UNITS = (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10))


#: In a finding, these words follow the names of the machines that could not be checked.
UNKNOWN_WHETHER = "it is unknown whether"


class Verdict(StrEnum):
    """How bad a finding is. Unknown is not ok."""

    OK = "ok"
    WARNING = "warning"
    BLOCKER = "blocker"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One result of one check, as it is shown.

    :param check: the check's id, which stays the same in later versions.
    :param blocks: a rollout has to wait: this is a blocker, or unknown and may be one.
    :param what: what is true, or what is wrong, in a sentence without a full stop.
    :param why: why the check exists, in one clause.
    """

    check: str
    verdict: Verdict
    blocks: bool
    what: str
    evidence: str
    why: str
    way_out: str


@dataclass(frozen=True, slots=True)
class Reading:
    """What a server answered when it was asked a second time.

    :param version: the leader's, asked for through this server; ``None`` if that was refused, as is
        then every write through it.
    """

    term: int
    servers: tuple[int, ...]
    version: str | None


@dataclass(frozen=True, slots=True)
class Checkup:
    """What was read in addition to the :class:`~onebaton.model.World`.

    :param window_s: seconds between the observation and the second readings.
    :param examinations: by name of the machine; a text says why there is none.
    :param readings: by server id, without servers that did not answer again.
    :param transients: ``None`` if the zone did not list them.
    :param changes: what an operator changed in configuration files; a text says why it is unknown
        whether that fits the wanted image.
    :param undecided: what the machines have and new nodes would lack.
    """

    window_s: float
    examinations: Mapping[str, Examination | str]
    readings: Mapping[int, Reading]
    transients: Transients | None
    changes: tuple[ConfigChange, ...] | str = ()
    undecided: tuple[Undecided, ...] = ()

    @property
    def carried(self) -> tuple[str, ...]:
        """The changes of configuration files that new nodes take over, a line each."""
        if isinstance(self.changes, str):
            return (f"it is unknown what, because {self.changes}",)
        return tuple(str(one) for one in self.changes if not one.misfit)

    @property
    def lost(self) -> tuple[str, ...]:
        """What the machines have and new nodes would lack, a line each."""
        return tuple(f"new nodes will lack {one}" for one in self.undecided if not one.problem)


@dataclass(frozen=True, slots=True)
class Case:
    """What the checks judge: a zone as it was seen, and what a rollout would make of it.

    :param monitored_at: where hypervisors are to send their monitoring.
    :param hook: the leader's, as new nodes get it.
    :param baked: the wanted image exists; if not, its schema in ``situation`` is unknown.
    """

    situation: Situation
    checkup: Checkup
    monitored_at: str
    hook: RaftHook
    baked: bool = True
    under_way: UnderWay = AT_REST

    @property
    def members(self) -> tuple[Member, ...]:
        return self.situation.world.members

    @property
    def answering(self) -> tuple[Member, ...]:
        """Members that must answer: one that an interrupted step was changing may be down."""
        return tuple(m for m in self.members if m not in _busy_with(self.situation))

    @property
    def machines(self) -> dict[str, Examination]:
        """Examinations of the members' machines by name, without those that failed."""
        found = {m.host.name: self.checkup.examinations.get(m.host.name) for m in self.members}
        return {name: one for name, one in found.items() if isinstance(one, Examination)}

    def facts(self, read: Callable[[FrontEndFacts], T | None]) -> dict[str, T]:
        """One fact of each member's machine by name, where it is known."""
        facts = {m.host.name: m.facts for m in self.members if m.facts is not None}
        values = {name: read(one) for name, one in facts.items()}
        return {name: value for name, value in values.items() if value is not None}


def _busy_with(situation: Situation) -> tuple[Member | None, ...]:
    """Members that an interrupted step was changing."""
    return (situation.interrupted, *situation.exchanged)


@dataclass(frozen=True, slots=True)
class Result:
    """One result of a check.

    :param what: what is wrong; if unknown, the names of the servers or machines it is unknown of.
    :param by_gate: a gate found it, and refuses the rollout by itself if necessary.
    """

    verdict: Verdict
    what: str
    evidence: str
    way_out: str
    by_gate: bool = False


blocker = partial(Result, Verdict.BLOCKER)
warning = partial(Result, Verdict.WARNING)


def seen(evidence: str) -> Result:
    """What a check saw; shown only if nothing is wrong."""
    return Result(Verdict.OK, "", evidence, "")


def from_gate(findings: Iterable[Finding]) -> Iterator[Result]:
    """Turn what a gate of the rollout found into blockers."""
    for found in findings:
        yield blocker(found.what, found.evidence, found.way_out, by_gate=True)


def unknown(names: Iterable[str], reason: str) -> Iterator[Result]:
    """Report servers or machines that could not be checked, if there are any."""
    if who := ", ".join(names):
        way_out = "Make the machine answer over ssh and its oned over the API, then look again."
        yield Result(Verdict.UNKNOWN, who, reason or "no answer", way_out)


def others_unknown(case: Case, known: Iterable[str], reason: str) -> Iterator[Result]:
    """Report all members whose machines are not among those known."""
    yield from unknown([m.host.name for m in case.members if m.host.name not in known], reason)


def not_examined(case: Case) -> Iterator[Result]:
    """Report members whose machines could not be examined."""
    examinations = case.checkup.examinations
    found = {m.host.name: examinations.get(m.host.name, "was not asked") for m in case.members}
    reasons = {name: reason for name, reason in found.items() if isinstance(reason, str)}
    yield from unknown(reasons, "; ".join(dict.fromkeys(reasons.values())))


Look = Callable[[Case], Iterator[Result]]


@dataclass(frozen=True, slots=True)
class Check:
    """A condition for a rollout, and the function that looks whether it holds.

    :param is_so: what has to be true, in a sentence without a full stop.
    :param because: why, in one clause.
    :param blocks: it can find blockers, so a rollout also has to wait for what it could not see.
    """

    id: str
    is_so: str
    because: str
    blocks: bool
    look: Look

    def diagnose(self, case: Case) -> Iterator[Diagnosis]:
        """Everything that is wrong or unknown; if nothing is, what was seen."""
        results = list(self.look(case))
        problems = [one for one in results if one.verdict is not Verdict.OK]
        for found in problems or results:
            yield Diagnosis(
                check=self.id,
                verdict=found.verdict,
                blocks=self.waits_for(found),
                what=self.sentence(found),
                evidence=found.evidence,
                why=self.because,
                way_out=found.way_out,
            )

    def waits_for(self, found: Result) -> bool:
        """Whether a rollout has to wait because of a result."""
        is_unknown = found.verdict is Verdict.UNKNOWN
        return found.verdict is Verdict.BLOCKER or (is_unknown and self.blocks)

    def sentence(self, found: Result) -> str:
        """What is true, wrong or unknown."""
        if found.verdict is Verdict.UNKNOWN:
            return f"{found.what}: {UNKNOWN_WHETHER} {self.is_so}"
        return found.what or self.is_so


def check(id: str, *, because: str, blocks: bool = True) -> Callable[[Look], Check]:  # noqa: A002 - as Check.id
    """Make a function a :class:`Check`; its docstring becomes ``is_so``."""

    def make(look: Look) -> Check:
        sentence = (look.__doc__ or "").removesuffix(".")
        return Check(id, sentence[:1].lower() + sentence[1:], because, blocks, look)

    return make


# The zone and its servers


@check("leader", because="two leaders mean a split zone, and without a leader all writes fail")
def leader(case: Case) -> Iterator[Result]:
    """Exactly one server leads."""
    yield from from_gate(gates.one_leader(case.situation))
    found = case.situation.leader
    if found is None or found.raft is None:
        yield seen("a hand-over by onebaton is under way")
    else:
        yield seen(f"{found.server.name} leads in term {found.raft.term}")


@check(
    "quorum",
    because="every listed server counts for the majority, and a new one counts as dead at first",
)
def quorum(case: Case) -> Iterator[Result]:
    """A majority of the listed servers is healthy."""
    yield from from_gate(gates.quorum_holds(case.situation))
    if case.situation.leader is None and case.situation.handing_over is None:
        yield from unknown(["the zone"], "it has no leader")
    yield seen(str(case.situation.quorum))


@check(
    "members",
    because="a roll that began with one server in error has cost a zone its quorum for good",
)
def members(case: Case) -> Iterator[Result]:
    """Every server is healthy."""
    found = gates.unhealthy(case.situation)
    yield from from_gate(what for member, what in found if member.health is not Health.LAGGING)
    yield seen(", ".join(f"{m.server.name} {m.health.value}" for m in case.members))


@check(
    "lag",
    because="a follower that lacks purged records of the log looks healthy and never catches up",
)
def lag(case: Case) -> Iterator[Result]:
    """Every follower is level with the leader."""
    found = gates.unhealthy(case.situation)
    yield from from_gate(what for member, what in found if member.health is Health.LAGGING)
    silent = [m.server.name for m in case.answering if m.lag is None]
    yield from unknown(silent, "it did not answer with its log index")
    followers = [m for m in case.members if not m.is_leader and m.lag is not None]
    lags = ", ".join(f"{m.server.name} {m.lag}" for m in followers)
    yield seen(f"records behind: {lags or 'there is no follower'}")


@check(
    "term",
    because="a removed server or a copy that still runs can ask for votes and depose the leader",
)
def term(case: Case) -> Iterator[Result]:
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
            "Wait until it stops changing. If it keeps rising, a server outside of the zone asks "
            "for votes: stop and mask the oned of every removed server and every copy.",
        )
    yield from unknown(silent, "its term could not be read twice")
    yield seen(f"term {_joined(sorted(terms))} of all, twice {window}")


@check("views", because="a server does not learn of members that were added after its start")
def views(case: Case) -> Iterator[Result]:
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
                f"it lists the servers {_joined(later.servers)}, the leader {_joined(right)}",
                "If this persists, restart opennebula.service there while the others are healthy.",
            )
    silent = [m.server.name for m in case.answering if m.server.id not in readings]
    yield from unknown(silent, "it did not answer when it was asked again")
    yield seen(f"all list the servers {_joined(right)}")


@check("strays", because="a removed server that still runs deposes the leader again and again")
def strays(case: Case) -> Iterator[Result]:
    """No oned runs outside of the zone."""
    yield from from_gate(gates.no_strays(case.situation))
    world, ours = case.situation.world, {node.spec.address for node in case.situation.world.nodes}
    kept = [server.name for server in world.kept_servers if server.address not in ours]
    silent = [name for name in kept if name in world.unseen]
    if silent:
        yield warning(
            f"{', '.join(silent)} was not seen since the cut-over",
            "it does not answer over ssh",
            "Leave it off, or see that opennebula.service stays stopped and masked there.",
        )
    yield seen(f"{len(case.situation.world.node_facts)} further nodes looked at")


@check("log", because="a deposed leader may silently apply a write that no other server confirmed")
def log(case: Case) -> Iterator[Result]:
    """No server skipped a record of the log."""
    yield from from_gate(gates.log_whole(case.situation))
    applied = case.facts(lambda facts: facts.database.last_applied if facts.database else None)
    yield from others_unknown(case, applied, "its logdb could not be read")
    yield seen(f"applied up to record: {_by_name(applied)}")


@check("vip", because="a leader that is cut off keeps the address while the next one takes it too")
def vip(case: Case) -> Iterator[Result]:
    """The leader's machine alone holds the virtual IP."""
    yield from from_gate(gates.one_vip(case.situation))
    world = case.situation.world
    listed = {m.host.name for m in case.members}
    nodes = [n.spec.name for n in world.nodes if n.state is NodeState.RUNNING]
    silent = [m.host.name for m in case.members if m.facts is None]
    silent += [name for name in nodes if name not in listed and name not in world.node_facts]
    yield from unknown(silent, "it could not be examined, and may hold the address")
    yield seen(f"{', '.join(a for _, a in case.hook.vips)} on {', '.join(world.vip_holders)}")


@check(
    "secrets",
    because="a server with another one_auth answers with term 4294967295 and deposes the leader",
)
def secrets(case: Case) -> Iterator[Result]:
    """All servers have the same secrets."""
    yield from from_gate(gates.secrets_seen(case.situation))
    digests = case.facts(lambda facts: facts.secret_digest)
    groups = machines_by_value(digests)
    if len(groups) > 1:
        files = differing({name: one.secret_files for name, one in case.machines.items()})
        yield blocker(
            "the secrets of the servers differ",
            "; ".join(f"{file}: {against(names)}" for file, names in files) or against(groups),
            "Find out which server is right. Make these files in /var/lib/one/.one the same on "
            "the others: copy them, and remove those that it does not have.",
        )
    yield from others_unknown(case, digests, "no digest of /var/lib/one/.one")
    yield seen(f"one digest of /var/lib/one/.one on {len(digests)} machines")


@check("schema", because="oned starts only on exactly the schema that it was built for")
def schema(case: Case) -> Iterator[Result]:
    """All databases have one schema."""
    schemas = case.facts(lambda facts: facts.schema)
    if len(set(schemas.values())) > 1:
        yield blocker(
            "the databases have different schemas",
            _by_name(schemas),
            "Find out first how that happened: one of them was migrated alone.",
        )
    yield from others_unknown(case, schemas, "no OpenNebula database was seen")
    yield seen(f"schema {_joined(set(schemas.values()))} on {len(schemas)} machines")


@check(
    "encoding",
    because="onebaton replays log records and migrates rows in the database's character set",
)
def encoding(case: Case) -> Iterator[Result]:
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
    yield from not_examined(case)
    yield seen("DB/ENCODING is not set, or is the database's")


@check(
    "versions",
    because="different versions should run together only for the time of a roll",
    blocks=False,
)
def versions(case: Case) -> Iterator[Result]:
    """All servers run the version that is installed."""
    installed = {m.server.name: m.version for m in case.members if m.version is not None}
    if len(set(installed.values())) > 1:
        yield warning(
            "the servers run different versions",
            _by_name(installed),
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
    yield seen(f"all run {_joined(sorted(set(installed.values())))}")


@check(
    "grpc", because="followers refuse gRPC calls for a leader without ENDPOINT_GRPC", blocks=False
)
def grpc(case: Case) -> Iterator[Result]:
    """Servers that speak gRPC are listed with their gRPC endpoint."""
    speaking = [member for member in case.members if speaks_grpc(member.version or "")]
    for member in speaking:
        if not member.server.grpc:
            yield warning(
                f"{member.server.name} is listed without its gRPC endpoint",
                f"server {member.server.id} has no ENDPOINT_GRPC",
                "The next rollout lists it anew.",
            )
    yield seen(f"{len(speaking)} servers speak gRPC")


@check(
    "target", because="a roll cannot change the database schema, and OpenNebula has no downgrade"
)
def target(case: Case) -> Iterator[Result]:
    """The zone can be rolled to the wanted image."""
    image = case.situation.wanted.image
    if not case.baked:
        yield warning(
            f"there is no image of OpenNebula {image.version} to roll to",
            "whether the zone can be rolled to it is unknown",
            f"Bake one: `onebaton bake --version {image.version}`. If image.channel is set, put "
            "one into it: `onebaton images promote IMAGE CHANNEL`.",
        )
        return
    for gate in (gates.same_schema, gates.not_older, gates.not_revoked):
        yield from from_gate(gate(case.situation))
    yield seen(f"{image.name} requires schema {image.schema}")


@check("places", because="OpenNebula adds a second server of the same name without a warning")
def places(case: Case) -> Iterator[Result]:
    """No server or node has the new nodes' names and addresses."""
    yield from from_gate(gates.places_free(case.situation))
    addresses = _joined(spec.address for spec in case.situation.targets)
    yield seen(f"generation {case.situation.slot}: {addresses}")


@check("size", because="a zone of two servers needs both of them")
def size(case: Case) -> Iterator[Result]:
    """One server can stop without stopping the zone."""
    yield from from_gate(gates.large_enough(case.situation))
    listed, wanted = len(case.members), case.situation.wanted.size
    if listed < wanted:
        yield warning(
            f"the zone has {listed} of {wanted} servers",
            str(case.situation.quorum),
            "`onebaton rollout` brings it to its size.",
        )
    yield seen(f"{listed} servers")


@check(
    "under-way", because="a rollout would mistake a machine that is being replaced for a new one"
)
def under_way(case: Case) -> Iterator[Result]:
    """No other change has to be finished first."""
    world, change = case.situation.world, case.under_way
    if change.run:
        way_out = "Wait for its end: there is one run at a time."
        yield blocker("a run is under way", change.run, way_out)
    for found in change.against_rollout(case.situation.wanted, world):
        yield blocker(found.what, found.evidence, found.way_out)
    yield seen(change.describe(world) or "nothing is half-done")


@check(
    "seeds", because="the leader keeps only LOG_RETENTION records, and never sends a whole database"
)
def seeds(case: Case) -> Iterator[Result]:
    """No server runs on a database that cannot catch up."""
    yield from from_gate(gates.seeds_replaceable(case.situation))
    yield seen("no database has to be copied again")


@check(
    "transients",
    because="operations in flight at a change of leader are lost by design",
    blocks=False,
)
def transients(case: Case) -> Iterator[Result]:
    """No operation on a VM or an image is in flight."""
    listed = case.checkup.transients
    if listed is None:
        yield from unknown(["VMs and images"], "the zone did not list them")
        return
    if listed.found:
        named = ", ".join(f"{t.kind} {t.id} ({t.name}) {t.state}" for t in listed.found[:NAMED])
        more = len(listed.found) - NAMED
        yield warning(
            f"{len(listed.found)} operations on VMs and images are in flight",
            f"{named} and {more} more" if more > 0 else named,
            "Wait for their end (`onevm list`, `oneimage list`); look again after the change of "
            "leader.",
        )
    if not listed.complete:
        yield Result(
            Verdict.UNKNOWN,
            "all VMs and images",
            f"there are more than the {listed.looked_at} looked at",
            "Look at `onevm list` and `oneimage list` before the leader changes.",
        )
    yield seen(f"{listed.looked_at} active VMs and images looked at")


# Settings that Raft depends on


def _settings_unseen(case: Case) -> Iterator[Result]:
    if case.situation.world.settings is None:
        yield from unknown(["the zone"], "one.system.config of the leader gave no answer")


@check("zone-state", because="a disabled zone refuses writes, addserver and delserver")
def zone_state(case: Case) -> Iterator[Result]:
    """The zone is enabled."""
    yield from from_gate(gates.enabled(case.situation))
    yield seen(f"STATE of zone {case.situation.world.zone.id}")


@check("federation", because="a federated zone has rules of its own")
def federation(case: Case) -> Iterator[Result]:
    """The zone is not federated."""
    yield from from_gate(gates.standalone(case.situation))
    yield from _settings_unseen(case)
    if settings := case.situation.world.settings:
        yield seen(f"FEDERATION/MODE is {settings.federation_mode}")


@check(
    "xmlrpc-timeout",
    because="with XMLRPC_TIMEOUT_MS 0 one dead server keeps all others from an election",
)
def xmlrpc_timeout(case: Case) -> Iterator[Result]:
    """Calls between servers have a deadline."""
    yield from from_gate(gates.settings_seen(case.situation))
    timeouts = {name: machine.xmlrpc_timeout_ms for name, machine in case.machines.items()}
    for name, timeout_ms in timeouts.items():
        if timeout_ms == 0:
            yield blocker(
                f"oned on {name} would wait for a dead server for ever",
                "XMLRPC_TIMEOUT_MS is 0 in its oned.conf",
                "Set it to 1000 in the RAFT section there, and restart opennebula.service.",
            )
    yield from not_examined(case)
    yield seen(f"XMLRPC_TIMEOUT_MS: {_timeouts(timeouts)}")


@check(
    "election-timeout",
    because="an ELECTION_TIMEOUT_MS near BROADCAST_TIMEOUT_MS starts elections without need",
)
def election_timeout(case: Case) -> Iterator[Result]:
    """No server starts an election while the leader is healthy."""
    yield from from_gate(gates.steering(case.situation))
    wanted_ms = case.situation.wanted.oned.election_timeout_ms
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
    yield from others_unknown(case, timeouts, "it could not be examined")
    yield seen(f"ELECTION_TIMEOUT_MS: {_timeouts(timeouts)}; heartbeats every {zone_wide_ms} ms")


@check(
    "log-window",
    because="a database copy that lags by more than LOG_RETENTION records never catches up",
)
def log_window(case: Case) -> Iterator[Result]:
    """A new server can catch up after the database was copied to it."""
    yield from from_gate(gates.log_window(case.situation))
    yield from _settings_unseen(case)
    if settings := case.situation.world.settings:
        rate, lasts_s = case.situation.world.records_per_second, case.situation.seed_s
        yield seen(
            f"{rate:.1f} records/s for {lasts_s:.0f} s, LOG_RETENTION {settings.log_retention}"
        )


@check("logdb", because="the whole logdb is copied to each new server", blocks=False)
def logdb(case: Case) -> Iterator[Result]:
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
                "Look at LOG_PURGE_TIMEOUT and LIMIT_PURGE in oned.conf, and at oned.log: a "
                "follower that lags keeps the leader from purging.",
            )
    yield from not_examined(case)
    yield from unknown(silent, "its database does not answer")
    yield from _settings_unseen(case)
    yield seen("; ".join(sizes))


# Machines


@check("machines", because="a machine without ssh may hold the virtual IP and cannot be stopped")
def machines(case: Case) -> Iterator[Result]:
    """Every machine can be examined over ssh."""
    yield from from_gate(gates.machines_seen(case.situation))
    yield from not_examined(case)
    yield seen(f"examined: {', '.join(case.machines)}")


@check(
    "hooks", because="a hook that fails for a wrong interface leaves the zone without its address"
)
def hooks(case: Case) -> Iterator[Result]:
    """The Raft hooks are there and move the virtual IP."""
    foreign = {member.host.name for member in case.members if member.node is None}
    commands, silent = set(), []
    for name, machine in case.machines.items():
        for hook in machine.hooks:
            yield from _wrong_hook(name, hook, machine)
            yield from _unlike(name, hook, case.hook, foreign=name in foreign)
            if hook.command is not None:
                commands.add(hook.command)
                if hook.executable is None:
                    silent.append(name)
        if not machine.has_arping:
            yield warning(
                f"arping is not installed on {name}",
                "without it clients go on sending to the old leader's machine",
                "Install the package arping or iputils-arping.",
            )
    yield from not_examined(case)
    yield from unknown(silent, "COMMAND was not understood")
    yield seen(f"{_joined(sorted(commands))} with {' '.join(case.hook.arguments[1:])}")


def _wrong_hook(name: str, hook: RaftHook, machine: Examination) -> Iterator[Result]:
    statement = f"RAFT_{hook.role.upper()}_HOOK"
    if hook.command is None:
        yield blocker(
            f"{name} has no {statement}",
            "its oned.conf has no such section",
            "Add it, with COMMAND raft/vip.sh, as on the other servers.",
        )
        return
    if hook.executable is False:
        yield blocker(
            f"oneadmin on {name} cannot run the hook {hook.command}",
            f"COMMAND of {statement} is not there or not executable",
            "Put it into /var/lib/one/remotes/hooks with the owner oneadmin and mode 0750.",
        )
    for interface in sorted({interface for interface, _ in hook.vips} - machine.interfaces):
        yield blocker(
            f"{name} has no network interface {interface}",
            f"{statement} names it; there are {', '.join(sorted(machine.interfaces))}",
            "Correct ARGUMENTS in its oned.conf.",
        )


def _unlike(name: str, hook: RaftHook, wanted: RaftHook, *, foreign: bool) -> Iterator[Result]:
    """Compare a machine's hook with that of new nodes, which must move the same virtual IPs.

    :param foreign: onebaton did not make the machine: its interfaces and prefixes may be other
        ones, and its command was not chosen by the configuration.
    """
    if hook.command is None:
        return
    arguments = " ".join(hook.arguments) or "empty"
    has, needs = hook.vips, wanted.vips
    if foreign:
        has, needs = (tuple(("", a.partition("/")[0]) for _, a in vips) for vips in (has, needs))
    kept = {address.partition("/")[0] for _, address in wanted.vips}
    lost = [address for _, address in hook.vips if address.partition("/")[0] not in kept]
    if lost:
        yield blocker(
            f"a rollout would lose the virtual IP {', '.join(lost)}",
            f"the {hook.role}'s hook on {name} has the ARGUMENTS {arguments}",
            "Name every virtual IP in the configuration: zone.vip and zone.more_vips.",
        )
    elif hook.arguments[:1] != (hook.role,) or set(has) != set(needs):
        expected = " ".join([hook.role, *(word for vip in wanted.vips for word in vip)])
        yield blocker(
            f"the {hook.role}'s hook on {name} does not move the virtual IP",
            f"ARGUMENTS are {arguments}, not {expected}",
            "Correct ARGUMENTS in its oned.conf, or zone.vip and zone.more_vips in the "
            "configuration.",
        )
    command = hook.command.removeprefix(f"{HOOKS}/")
    if foreign and command not in (VENDORS_HOOK, wanted.command):
        yield blocker(
            f"{name} has a hook of its own, and new nodes would have {wanted.command}",
            f"COMMAND of RAFT_{hook.role.upper()}_HOOK is {hook.command}",
            "Name it in zone.hook. If new nodes do not need it, let COMMAND be raft/vip.sh there.",
        )


@check(
    "hook-rights",
    because="without `sudo -n ip address` the leader's hook cannot take the virtual IP",
)
def hook_rights(case: Case) -> Iterator[Result]:
    """The user oneadmin may change addresses."""
    addresses = ", ".join(address for _, address in case.hook.vips)
    for name, machine in case.machines.items():
        if not machine.may_change_addresses:
            yield blocker(
                f"oneadmin on {name} may not change addresses",
                f"`sudo -n -l ip address add` is refused for {addresses}",
                "Give it back its rules in /etc/sudoers.d (package opennebula): "
                "NOPASSWD for `ip address *` and `arping`.",
            )
    yield from not_examined(case)
    yield seen(f"`sudo -n ip address add` is allowed to oneadmin for {addresses}")


@check("sudo", because="the leader's hook starts OneFlow, OneGate and HEM by sudo", blocks=False)
def sudo(case: Case) -> Iterator[Result]:
    """The user oneadmin may use sudo."""
    for name, machine in case.machines.items():
        if not machine.may_sudo:
            yield warning(
                f"oneadmin on {name} cannot use sudo",
                "`sudo -n -l` is refused",
                "Look at /etc/sudoers.d for the rules of the package opennebula.",
            )
    yield from not_examined(case)
    yield seen("`sudo -n -l` answers oneadmin")


@check("disk", because="a leader whose database is gone may go on leading")
def disk(case: Case) -> Iterator[Result]:
    """The disks have room for the databases."""
    sizes = {}
    for name, free in case.facts(lambda facts: facts.disk_free_bytes).items():
        machine = case.machines.get(name)
        taken = machine.database_bytes if machine is not None else None
        text = f"{name} {amount(free)} free, database {amount(taken)}"
        if free < LEAST_FREE_BYTES:
            way_out = "Make room where MariaDB keeps its data."
            yield blocker(f"the disk of {name} is full", text, way_out)
        elif taken is None:
            continue
        elif free < taken:
            way_out = "Make room: a dump or a copy of the database would not fit."
            yield warning(f"{name} has less room than its database takes", text, way_out)
        sizes[name] = text
    reason = "it could not be examined, or its database does not answer"
    yield from others_unknown(case, sizes, reason)
    yield seen("; ".join(sizes.values()))


@check("datastores", because="new servers lack what is on an old machine's own disk")
def datastores(case: Case) -> Iterator[Result]:
    """No machine holds images that exist only there."""
    yield from from_gate(gates.nothing_only_there(case.situation))
    yield from others_unknown(case, case.facts(lambda facts: facts), "it could not be examined")
    yield seen("no files on the own disks of machines that go")


@check("clock", because="a clock that jumps by more than the election timeout starts an election")
def clock(case: Case) -> Iterator[Result]:
    """The clocks agree, and are synchronised."""
    # A jump cannot be seen before it happens: NTP sets a clock once it has measured the error. But
    # if two clocks differ and one of them is synchronised, the other will be set.
    offsets = {name: machine.clock_offset_s for name, machine in case.machines.items()}
    evidence = "compared with ours: " + _by_name({n: f"{s:+.1f} s" for n, s in offsets.items()})
    apart_s = max(offsets.values(), default=0.0) - min(offsets.values(), default=0.0)
    synchronised = {name: machine.clock_synchronised for name, machine in case.machines.items()}
    if alone := [name for name, is_set in synchronised.items() if is_set is False]:
        yield warning(
            f"no time server sets the clock of {', '.join(alone)}",
            "timedatectl says NTPSynchronized=no",
            "Install chrony or systemd-timesyncd, and let it reach its servers on UDP port 123.",
        )
    election_timeout_s = case.situation.wanted.oned.election_timeout_ms / 1000
    if any(synchronised.values()) and apart_s > election_timeout_s:
        yield blocker(
            f"the clock of a machine is about to be set by {apart_s:.1f} s",
            evidence,
            "Stop opennebula where the clock is wrong, set it, and start opennebula again.",
        )
    elif apart_s > CLOCK_S:
        way_out = "Let chrony or systemd-timesyncd set them."
        yield warning("the clocks of the machines differ", evidence, way_out)
    yield from not_examined(case)
    yield seen(evidence)


@check(
    "monitor-address",
    because="hosts that report to one server lose contact when it is replaced",
    blocks=False,
)
def monitor_address(case: Case) -> Iterator[Result]:
    """The hosts send their monitoring to an address that stays."""
    for name, machine in case.machines.items():
        if machine.monitor_address != case.monitored_at:
            yield warning(
                f"the hosts are told another address than {case.monitored_at} by {name}",
                f"MONITOR_ADDRESS is {machine.monitor_address or 'not set'} in its monitord.conf",
                "Set it there and restart opennebula.service, or correct zone.monitor_address.",
            )
    yield from not_examined(case)
    yield seen(f"MONITOR_ADDRESS is {case.monitored_at}")


@check(
    "config-drift",
    because="a change that was made on one machine only is lost with it",
    blocks=False,
)
def config_drift(case: Case) -> Iterator[Result]:
    """The file oned.conf is the same on all machines."""
    digests = {name: dict(machine.config_digests) for name, machine in case.machines.items()}
    known = {name: statements for name, statements in digests.items() if statements}
    for statement, groups in differing(known):
        yield warning(
            f"{statement} of oned.conf is not the same on all machines",
            against(groups),
            "Decide which one is right; new nodes get theirs from image and configuration.",
        )
    yield from not_examined(case)
    yield from unknown([name for name in digests if name not in known], "there is no oned.conf")
    count = len(next(iter(known.values()), {}))
    yield seen(f"{count} statements compared on {len(known)} machines")


@check("own-configuration", because="a new node begins with the files of its image")
def own_configuration(case: Case) -> Iterator[Result]:
    """What was changed in configuration files fits the new image."""
    changes = case.checkup.changes
    if isinstance(changes, str):
        way_out = "Repair that, then look again: such a change could be lost."
        yield warning("it is unknown whether changed files fit the new image", changes, way_out)
        return
    accepted = case.situation.wanted.cut.accepted
    for change in changes:
        if change.blocks(accepted):
            yield blocker(
                f"a change of {change.path} does not fit the new image",
                f"{change.what}: {change.misfit}",
                "Make it in a script of image.scripts and bake again; or let it be lost: "
                f"`onebaton rollout --accept-loss {change.path}`",
            )
    yield seen("; ".join(map(str, changes)) or "nothing was changed")


@check("inventory", because="a new node has only what its image and the section inventory give it")
def inventory(case: Case) -> Iterator[Result]:
    """Everything that was added to the machines has a fate."""
    foreign = {member.host.name for member in case.members if member.node is None}
    accepted = case.situation.wanted.cut.accepted
    for one in case.checkup.undecided:
        # On its own nodes onebaton only warns: their operator knows that they are replaced.
        blocks = one.is_lost and not foreign.isdisjoint(one.servers)
        found = blocker if blocks and not is_accepted(one.item, accepted) else warning
        if one.problem:
            way_out = "Correct that. `onebaton inventory --fetch` copies the baked files again."
            yield found(f"{one.item}: {one.problem}", str(one), way_out)
        else:
            yield found(
                f"{one.item} has no fate, and new nodes would lack it",
                f"{one.what} on {', '.join(one.servers)}",
                f"Put it into inventory.{one.proposed} or another list: `onebaton inventory` "
                "prints the section with all proposals.",
            )
    yield seen("nothing without a fate")


@check(
    "known-servers",
    because="a follower forwards nothing to a leader that joined after its start",
    blocks=False,
)
def known_servers(case: Case) -> Iterator[Result]:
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
        if not known:
            silent.append(name)
        elif missing:
            yield warning(
                f"{name} was not restarted since others joined",
                f"{', '.join(missing)} came later: it could not forward writes to them",
                restart,
            )
    if silent:
        yield Result(
            Verdict.UNKNOWN,
            ", ".join(silent),
            "it could not be examined, or onebaton never started its oned",
            "Nothing has to be done: the first rollout replaces such servers.",
        )
    yield seen(f"every follower knows {', '.join(m.server.name for m in case.members)}")


@check("leftovers", because="a masked or disabled unit does not start after a reboot", blocks=False)
def leftovers(case: Case) -> Iterator[Result]:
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
                f"oned on {member.host.name} would not come back after a reboot",
                f"opennebula.service is {state}",
                ENABLE_UNIT,
            )
    yield from not_examined(case)
    yield seen("none found")


# Also used by drift

#: What makes a unit start at boot again.
ENABLE_UNIT = "Run `systemctl unmask opennebula` and `systemctl enable opennebula` there."


def stays_down(facts: FrontEndFacts | None) -> str:
    """Why a running ``oned`` would not start after a reboot, e.g. ``masked``; empty if it would."""
    if facts is None or not facts.oned_active:
        return ""
    return "masked" if facts.oned_masked else "" if facts.oned_enabled else "disabled"


def machines_by_value(values: Mapping[str, str | None]) -> list[list[str]]:
    """Names of the machines that agree, the largest group first."""
    groups: dict[str | None, list[str]] = {}
    for name, value in values.items():
        groups.setdefault(value, []).append(name)
    return sorted(groups.values(), key=len, reverse=True)


def differing(machines: Mapping[str, Mapping[str, str]]) -> Iterator[tuple[str, list[list[str]]]]:
    """Yield what is not the same on all machines, with the names of those that agree.

    :param machines: by name of the machine, a digest of each thing that is compared.
    """
    for thing in sorted({thing for digests in machines.values() for thing in digests}):
        groups = machines_by_value({name: found.get(thing) for name, found in machines.items()})
        if len(groups) > 1:
            yield thing, groups


def against(groups: Iterable[Iterable[str]]) -> str:
    """Which machines agree with each other: ``n1, n3 against n2``."""
    return " against ".join(", ".join(names) for names in groups)


def amount(count: int | None) -> str:
    if count is None:
        return "unknown"
    unit, factor = next((one for one in _UNITS if count >= one[1]), _UNITS[-1])
    return f"{count / factor:.1f} {unit}"


def _joined(values: Iterable[object]) -> str:
    return ", ".join(map(str, values)) or "none"


def _by_name(values: Mapping[str, object]) -> str:
    return ", ".join(f"{name} {value}" for name, value in values.items())


def _timeouts(values: Mapping[str, int | None]) -> str:
    return _by_name({n: "default" if ms is None else f"{ms} ms" for n, ms in values.items()})


# The doctor


@dataclass(frozen=True, slots=True)
class DoctorView:
    """What the doctor found; ``blocked`` if a rollout has to wait."""

    zone_name: str
    to_version: str
    observed_at: float
    blocked: bool
    rows: tuple[Diagnosis, ...]


def check_up(
    api: ZoneApi,
    examine: Examine,
    world: World,
    *,
    clock: Clock,
    window_s: float,
    compare: Callable[[], tuple[ConfigChange, ...] | str] = tuple,
    take_inventory: Callable[[], tuple[Undecided, ...]] = tuple,
) -> Checkup:
    """Examine all members' machines, and ask all servers again ``window_s`` after ``world``.

    :param compare: finds changed configuration files.
    """
    began = world.read_at if world.read_at is not None else clock.monotonic()
    hosts = tuple(dict.fromkeys(member.host for member in world.members))
    with (
        meanwhile(compare) as comparing,
        meanwhile(take_inventory) as taking,
        meanwhile(lambda: _transients(api, world)) as listing,
    ):
        examinations = examine(hosts)
        transients, changes, undecided = listing.result(), comparing.result(), taking.result()
    rest = window_s - (clock.monotonic() - began)
    if rest > 0:
        clock.sleep(rest)
    readings = _read_again(api, world.members)
    took_s = clock.monotonic() - began
    return Checkup(took_s, examinations, readings, transients, changes, undecided)


def _transients(api: ZoneApi, world: World) -> Transients | None:
    if world.leader is None:
        return None
    try:
        return api.transients(world.leader.server.endpoint, limit=TRANSIENTS_LIMIT)
    except OnebatonError:
        return None  # shown as unknown


def _read_again(api: ZoneApi, members: Sequence[Member]) -> dict[int, Reading]:
    endpoints = {member.host: member.server.endpoint for member in members}
    answers = on_each([*endpoints], lambda host: _reading(api, endpoints[host]))
    readings = {member.server.id: answers[member.host] for member in members}
    return {number: one for number, one in readings.items() if isinstance(one, Reading)}


def _reading(api: ZoneApi, endpoint: str) -> Reading:
    term, zone = api.raft_status(endpoint).term, api.zone(endpoint)
    try:
        version = api.version(endpoint)
    except OnebatonError:
        version = None
    return Reading(term, tuple(sorted(server.id for server in zone.servers)), version)


#: In the order in which an operator would ask.
CHECKS = [one for one in globals().values() if isinstance(one, Check)]


def diagnose(case: Case) -> tuple[Diagnosis, ...]:
    """Run all checks: at least one diagnosis of each, in their order."""
    return tuple(found for check in CHECKS for found in check.diagnose(case))


def spared(wanted: Wanted, world: World) -> World | None:
    """The world without members that an interrupted step was changing.

    When the command is run again, that step begins by repairing them.

    :returns: ``None`` during a change of leader, which is finished first, without a doctor.
    """
    situation = Situation(wanted, world)
    if situation.cutting or situation.leader is None or world.stalled_leader is not None:
        return None
    busy_with = _busy_with(situation)
    return replace(world, members=tuple(m for m in world.members if m not in busy_with))


def in_the_way(case: Case) -> tuple[Finding, ...]:
    """What a rollout has to wait for and no gate found: a plan asks its gates by itself.

    What is unknown counts only if nothing was begun: in the middle of a rollout, machines boot and
    servers are stopped.

    :param case: with the world that :func:`spared` returns.
    """
    listed = {member.host.name for member in case.members}
    others = [node for node in case.situation.world.nodes if node.spec.name not in listed]
    is_begun = bool(others or case.situation.down)
    return tuple(
        Finding(check.sentence(found), found.evidence, found.way_out)
        for check in CHECKS
        for found in check.look(case)
        if check.waits_for(found) and not found.by_gate
        if found.verdict is Verdict.BLOCKER or not is_begun
    )
