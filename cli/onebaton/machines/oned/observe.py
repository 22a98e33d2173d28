"""Observes the zone, its servers and their machines, and judges the health of each server.

A server that does not answer is unknown, not down: a leader that is cut off hangs and still holds
the virtual IP. So ssh is used too (docs/opennebula.md, "A leader that is cut off").
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial

from onebaton.core.concurrency.parallel import call_each
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError, ZoneRefusal
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.facts import FrontEndFacts, Unknown
from onebaton.core.model.node import Node, NodeState, SshTarget, machine_of, node_at
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import OnedSettings, RaftState, RaftStatus, Server, Zone, majority
from onebaton.core.ports import Clock, FrontEnds, Platform, ZoneApi
from onebaton.machines.oned.api import AUTHENTICATION

#: A server gets this term, −1 as an unsigned number, from an answer by a server with other secrets
#: (docs/opennebula.md, "Secrets").
TERM_OF_OTHER_SECRETS = 4294967295
#: Every follower that hears the leader has applied a record by the second heartbeat after it.
HEARTBEATS_TO_APPLY = 2
#: How long a follower may take to reach an index that the leader had, in seconds.
CATCH_UP_S = 3.0
#: For each round of requests, in seconds.
ROUND_S = 30.0
#: A stand-by that cannot win an election has such addresses in its server list (``StandBy.hold``).
LOOPBACK = "127."


@dataclass(frozen=True, slots=True)
class ServerAnswer:
    """One server's answer; ``read_at`` is when ``raft`` was read, on the monotonic clock."""

    raft: RaftStatus | None = None
    read_at: float = 0.0
    zone: Zone | None = None
    health: Health = Health.HEALTHY
    problem: str | None = None


@dataclass(frozen=True, slots=True)
class Leader:
    server: Server
    raft: RaftStatus
    zone: Zone
    read_at: float


def observe_nodes(platform: Platform, frontends: FrontEnds) -> World:
    """Observe the nodes alone, if no server answers for the zone."""
    nodes = platform.nodes()
    found = frontends.facts_of([node.host for node in nodes])
    facts = {name: result for name, result in found.items() if not isinstance(result, Unknown)}
    running = {node.spec.name for node in nodes if node.state is NodeState.RUNNING}
    unseen = {n: r.reason for n, r in found.items() if isinstance(r, Unknown) and n in running}
    return replace(World.without_zone(nodes, facts), unseen=unseen)


@dataclass(frozen=True, slots=True)
class Observer:
    """Observes one zone.

    :param endpoints: where to ask for the zone, best first: the virtual IP, then known nodes.
    :param max_lag_records: a healthy server is at most this far behind the leader.
    :param deadline_s: for each round of requests; a server that has not answered then is unknown.
    :param catch_up_s: how long a lagging follower is waited for.
    :param rate_interval_s: shortest time over which the write rate is measured; 0 skips it.
    :param last_cutover: the record of the last cut-over. While it is ``CUTTING``, only the virtual
        IP is asked for the zone; if no server answers there, the recorded old zone is used.
    :param for_rollback: use the old zone also after the cut-over, if no new server answers: that
        may be the reason for the rollback.
    :param solo: an adopted front-end without Raft. No zone lists it, so it is taken as the only
        server whenever such a front-end answers at its endpoint or at the virtual IP.
    """

    api: ZoneApi
    frontends: FrontEnds
    platform: Platform
    endpoints: Sequence[str]
    max_lag_records: int
    clock: Clock
    deadline_s: float = ROUND_S
    catch_up_s: float = CATCH_UP_S
    rate_interval_s: float = 0.5
    last_cutover: CutoverRecord | None = None
    for_rollback: bool = False
    solo: Server | None = None

    def observe(self) -> World:
        """Observe everything once.

        :raises UnavailableError: if no server answers for the zone.
        :raises RefusedError: if it rejects the user or the password.
        """
        zone, answered_at = self.first_answer()
        nodes = self.platform.nodes()
        answers, facts = self._ask_all(zone.servers, nodes)
        leader = _one_leader(answers)
        if leader is not None and set(leader.zone.servers) != set(zone.servers):
            # The server that answered first may have a stale list: the leader's is authoritative.
            answers, facts = self._ask_all(leader.zone.servers, nodes)
            leader = _one_leader(answers)
        settings: OnedSettings | None = None
        rate, read_at = 0.0, None
        if leader is not None:
            zone = leader.zone
            answers, settings = self._reread_followers(leader, answers)
            read_at = self.clock.monotonic()
            rate = self._records_per_second(leader)
            answers = self._wait_for_catch_up(leader, answers)
            answers = self._ask_again_for_lists(leader, answers, settings)
        leaders = _leaders(answers)
        members = tuple(
            _member(server, self._judge(server, answer, leader, leaders), leader, nodes, facts)
            for server, answer in answers.items()
        )
        taken = {machine_of(member.server, nodes).name for member in members}
        others = [node.spec.name for node in nodes] + [host.name for host in self._kept(nodes)]
        world = World(
            zone=zone,
            members=members,
            nodes=nodes,
            settings=settings,
            node_facts={
                name: found
                for name in others
                if name not in taken and isinstance(found := facts.get(name), FrontEndFacts)
            },
            unseen={
                name: result.reason for name, result in facts.items() if isinstance(result, Unknown)
            },
            records_per_second=rate,
            last_cutover=self.last_cutover,
            read_at=read_at,
        )
        vip, leads = self.endpoints[0], world.leader
        # Until the leader has the address, nothing answers there.
        if answered_at != vip and leads and world.vip_holders == (leads.host.name,):
            return replace(world, vip_problem=self._why_no_answer(vip))
        return world

    def _read_zone(self, endpoint: str) -> Zone:
        zone, solo = self.api.zone(endpoint), self.solo
        if solo is None or endpoint not in (self.endpoints[0], solo.endpoint):
            return zone
        is_solo = self.api.raft_status(endpoint).state is RaftState.SOLO
        return replace(zone, servers=(solo,)) if is_solo else zone

    def _why_no_answer(self, endpoint: str) -> str:
        answer = self._call_each({endpoint: partial(self.api.zone, endpoint)}).get(endpoint)
        if isinstance(answer, Zone):
            return ""
        late = f"no answer within {self.deadline_s:g} s"
        return answer.message if isinstance(answer, OnebatonError) else late

    def _kept(self, nodes: Sequence[Node]) -> list[SshTarget]:
        """Machines that onebaton did not create, but that a rollback may use again."""
        last_cutover = self.last_cutover
        if last_cutover is None or last_cutover.state is CutoverState.FINAL:
            return []
        ours = {node.spec.address for node in nodes}
        return [machine_of(s, nodes) for s in last_cutover.zone.servers if s.address not in ours]

    def first_answer(self) -> tuple[Zone, str]:
        """The zone as the first endpoint has it, or else the first of the others that answers.

        The others are queried concurrently: each address without a machine costs a whole deadline.
        During a cut they are skipped: an old server that still runs, or a new one that does not
        lead yet, would describe a zone that is not in use.

        :returns: the zone and that endpoint, which is empty if no server has answered.
        """
        problems: list[str] = []
        refusal: RefusedError | None = None
        cutting = self.last_cutover is not None and self.last_cutover.is_switching
        first, *others = dict.fromkeys(self.endpoints)
        for endpoints in ([first], [] if cutting else others):
            answers = self._call_each({e: partial(self._read_zone, e) for e in endpoints})
            for endpoint in endpoints:
                answer = answers.get(endpoint)
                if isinstance(answer, Zone):
                    if not _is_held(answer):
                        return answer, endpoint
                    problems.append(f"{endpoint} is a new server that no zone lists yet")
                if isinstance(answer, RefusedError):
                    # The address may belong to another zone's machine by now: try the others.
                    refusal = refusal or answer
                if isinstance(answer, OnebatonError):
                    problems.append(answer.message)
        if refusal is not None:
            raise refusal
        served = self.last_cutover is not None and self.last_cutover.state is CutoverState.SERVED
        if self.last_cutover is not None and (cutting or (served and self.for_rollback)):
            return self.last_cutover.zone, ""
        new_leader = self.last_cutover.node if self.last_cutover is not None and served else None
        if (stored := self._read_stalled_zone(new_leader)) is not None:
            return stored, ""
        resolution = (
            "Check the zone's virtual IP and the network in the configuration. If the servers have "
            "merely stopped, `onebaton recover` starts them; then run the same command again."
        )
        if served:
            resolution += " If the new generation cannot be saved: `onebaton rollback`."
        raise UnavailableError(
            "the zone is unreachable: none of its known endpoints answers",
            details=problems,
            resolution=resolution,
        )

    def _read_stalled_zone(self, first: str | None) -> Zone | None:
        """The zone in the database of a leader that hangs without a quorum, if there is one.

        Its supervisor may have removed its virtual IP. A start that a supervisor holds counts too.

        :param first: node of the last cut-over's first server. Its zone is also taken if that has
            no other server, as in a recovery that was interrupted.
        """
        world = observe_nodes(self.platform, self.frontends)
        facts = {node: world.node_facts.get(node.spec.name) for node in world.nodes}
        down = {
            node.spec.address
            for node, seen in facts.items()
            if node.state is not NodeState.RUNNING
            or (seen is not None and (seen.has_no_voting_peers or not seen.oned_active))
        }
        for node, seen in facts.items():
            may_lead = (
                seen is not None and seen.oned_active and (seen.holds_vip or seen.oned_enabled)
            )
            may_start = seen is not None and node.spec.name == first and not seen.oned_masked
            waits = seen is not None and seen.is_start_pending and seen.oned_enabled
            if not (may_lead or may_start or waits):
                continue
            try:
                zone = self.frontends.raft.stored_zone(node.host)
            except OnebatonError:
                continue
            listed = {server.address for server in zone.servers}
            # Of two servers the second may run and still not confirm writes.
            lacks_quorum = len(listed) == 2 or len(listed - down) < majority(len(listed))
            is_alone = listed == {node.spec.address}
            if waits or (may_lead and lacks_quorum) or (may_start and is_alone):
                return zone
        return None

    def _ask_all(
        self, servers: Sequence[Server], nodes: Sequence[Node]
    ) -> tuple[dict[Server, ServerAnswer], dict[str, FrontEndFacts | Unknown]]:
        off = {node.host for node in nodes if node.state is not NodeState.RUNNING}
        hosts = [machine_of(server, nodes) for server in servers]
        hosts += [*(node.host for node in nodes), *self._kept(nodes)]
        asked = [host for host in dict.fromkeys(hosts) if host not in off]
        found = self._call_each(
            {server: partial(self._ask, server) for server in servers}
            # One call each, so that a machine that misses the deadline does not hide the others.
            | {host: partial(self.frontends.facts_of, [host]) for host in asked}
        )
        late = Unknown(f"no answer over ssh within {self.deadline_s:g} s")
        facts = {
            host.name: seen[host.name] if isinstance(seen := found.get(host), dict) else late
            for host in asked
        }
        answers = {}
        for server in servers:
            answer = found.get(server)
            answers[server] = answer if isinstance(answer, ServerAnswer) else self._unknown(answer)
        return answers, facts

    def _unknown(self, found: object) -> ServerAnswer:
        silent = f"did not answer within {self.deadline_s:g} s"
        problem = found.message if isinstance(found, OnebatonError) else silent
        return ServerAnswer(health=Health.UNKNOWN, problem=problem)

    def _ask(self, server: Server) -> ServerAnswer:
        """Ask a server about itself, by calls that a follower does not forward to its leader.

        The second call is left out if the first fails, so that a hung server costs one deadline.
        """
        answer = ServerAnswer(read_at=self.clock.monotonic())
        try:
            answer = replace(answer, raft=self.api.raft_status(server.endpoint))
            return replace(answer, zone=self._read_zone(server.endpoint))
        except ZoneRefusal as error:
            differs = "it rejects the zone's user and password: its secrets differ"
            problem = differs if error.code == AUTHENTICATION else error.message
            return replace(answer, health=Health.UNHEALTHY, problem=problem)
        except UnavailableError as error:
            return replace(answer, health=Health.UNKNOWN, problem=error.message)

    def _reread_followers(
        self, leader: Leader, answers: Mapping[Server, ServerAnswer]
    ) -> tuple[dict[Server, ServerAnswer], OnedSettings | None]:
        """Read the followers' log indexes again, after the leader's, and the leader's settings.

        Writes continue meanwhile: against a later index of the leader, every follower would seem to
        lag. Against an *earlier* one, a follower that keeps up has no lag.
        """
        asked = [
            server
            for server, answer in answers.items()
            if server != leader.server and answer.health is Health.HEALTHY
        ]
        found = self._call_each(
            {server: partial(self.api.raft_status, server.endpoint) for server in asked}
            | {"settings": partial(self.api.settings, leader.server.endpoint)}
        )
        later = dict(answers)
        for server in asked:
            raft = found.get(server)
            later[server] = (
                replace(answers[server], raft=raft)
                if isinstance(raft, RaftStatus)
                else self._unknown(raft)
            )
        # The leader has just answered. If it fails now, the next observation shows it.
        settings = found.get("settings")
        return later, settings if isinstance(settings, OnedSettings) else None

    def _wait_for_catch_up(
        self, leader: Leader, answers: dict[Server, ServerAnswer]
    ) -> dict[Server, ServerAnswer]:
        """Wait briefly for lagging followers: on a busy machine a healthy one may lag a second."""
        until = self.clock.monotonic() + self.catch_up_s
        while late := [
            server
            for server, answer in answers.items()
            if (_lag(answer.raft, leader) or 0) > self.max_lag_records
        ]:
            if self.clock.monotonic() >= until:
                break
            self.clock.sleep(CATCH_UP_S / 10)
            found = self._call_each({s: partial(self.api.raft_status, s.endpoint) for s in late})
            answers = answers | {
                server: replace(answers[server], raft=raft)
                for server in late
                if isinstance(raft := found.get(server), RaftStatus)
            }
        return answers

    def _ask_again_for_lists(
        self, leader: Leader, answers: dict[Server, ServerAnswer], settings: OnedSettings | None
    ) -> dict[Server, ServerAnswer]:
        """Ask the servers again whose server list differs from the leader's.

        After a change of the list a follower still has the old one, until the next record or
        heartbeat reports the commit.
        """
        desired = set(leader.zone.servers)
        behind = [
            server
            for server, answer in answers.items()
            if answer.zone is not None and set(answer.zone.servers) != desired
        ]
        if not behind or settings is None:
            return answers
        heard_by = leader.read_at + HEARTBEATS_TO_APPLY * settings.broadcast_timeout_ms / 1000
        self.clock.sleep(max(0.0, heard_by - self.clock.monotonic()))
        found = self._call_each(
            {server: partial(self.api.zone, server.endpoint) for server in behind}
        )
        return answers | {
            server: replace(answers[server], zone=zone)
            for server in behind
            if isinstance(zone := found.get(server), Zone)
        }

    def _records_per_second(self, leader: Leader) -> float:
        if self.rate_interval_s <= 0:
            return 0.0
        passed = self.clock.monotonic() - leader.read_at
        if passed < self.rate_interval_s:
            self.clock.sleep(self.rate_interval_s - passed)
        try:
            now = self.api.raft_status(leader.server.endpoint)
        except OnebatonError:
            return 0.0  # the next observation shows what is wrong
        passed = self.clock.monotonic() - leader.read_at
        return max(0, now.log_index - leader.raft.log_index) / passed if passed > 0 else 0.0

    def _call_each(self, questions: Mapping[object, Callable[[], object]]) -> dict[object, object]:
        return call_each(questions, timeout_s=self.deadline_s)

    def _judge(
        self, server: Server, answer: ServerAnswer, leader: Leader | None, leaders: Sequence[Server]
    ) -> ServerAnswer:
        """Add the server's health and problem; ``leader`` is ``None`` unless exactly one leads."""
        if answer.health is not Health.HEALTHY or answer.raft is None:
            return answer
        problem = _find_raft_problem(server, answer.raft, leader, leaders)
        if problem is None and leader is not None and server != leader.server:
            lag = _lag(answer.raft, leader)
            if lag is not None and lag > self.max_lag_records:
                text = f"{lag} records behind the leader (allowed: {self.max_lag_records})"
                return replace(answer, health=Health.LAGGING, problem=text)
            problem = _find_list_problem(answer.zone, leader.zone)
        if problem is None:
            return answer
        return replace(answer, health=Health.UNHEALTHY, problem=problem)


def _find_raft_problem(
    server: Server, raft: RaftStatus, leader: Leader | None, leaders: Sequence[Server]
) -> str | None:
    problem = None
    if raft.server_id != server.id:
        problem = (
            f"calls itself server {raft.server_id}, the zone knows it as {server.id}: "
            "its SERVER_ID is wrong"
        )
    elif raft.state in (RaftState.SOLO, RaftState.CANDIDATE) and not server.is_solo:
        problem = f"is {'solo' if raft.state is RaftState.SOLO else 'a candidate'}"
    elif raft.term == TERM_OF_OTHER_SECRETS:
        problem = "is in term −1: a server with other secrets answered its call"
    elif len(leaders) > 1:
        names = ", ".join(other.name for other in leaders)
        problem = f"the zone has {len(leaders)} leaders: {names}"
    elif leader is None:
        problem = "the zone has no leader"
    elif raft.term != leader.raft.term:
        problem = f"is in term {raft.term}, the leader in term {leader.raft.term}"
    return problem


def _find_list_problem(theirs: Zone | None, leaders: Zone) -> str | None:
    desired = [server.id for server in leaders.servers]
    seen = [server.id for server in theirs.servers] if theirs is not None else []
    if seen == desired:
        return None
    listed, expected = (", ".join(map(str, ids)) or "none" for ids in (seen, desired))
    return f"lists the servers {listed}, the leader lists {expected}"


def _lag(raft: RaftStatus | None, leader: Leader | None) -> int | None:
    if raft is None or leader is None:
        return None
    return max(0, leader.raft.log_index - raft.log_index)


def _member(
    server: Server,
    answer: ServerAnswer,
    leader: Leader | None,
    nodes: Sequence[Node],
    facts: Mapping[str, FrontEndFacts | Unknown],
) -> Member:
    found = facts.get(machine_of(server, nodes).name)
    known = found if isinstance(found, FrontEndFacts) else None
    health, problem = answer.health, answer.problem
    if health is Health.UNKNOWN and known is not None and not known.oned_active:
        # Its machine answers over ssh, so it is known to be down.
        health = Health.UNHEALTHY
        problem = f"opennebula.service is {'masked' if known.oned_masked else 'not running'}"
    elif health is Health.UNKNOWN and known is not None and known.waiting is not None:
        health, problem = Health.UNHEALTHY, "oned was started, and is not admitted to the zone yet"
    if known is not None and known.parked_at is not None:
        since = datetime.fromtimestamp(known.parked_at, UTC)
        health = Health.UNHEALTHY if answer.raft is None else health
        problem = f"parked since {since:%Y-%m-%d %H:%M:%S} UTC" + (
            ", but still running" if known.oned_active else ""
        )
    return Member(
        server=server,
        health=health,
        raft=answer.raft,
        lag=_lag(answer.raft, leader),
        node=node_at(server.address, nodes),
        facts=known,
        problem=problem,
    )


def _is_held(zone: Zone) -> bool:
    """Whether this is the server list of a held stand-by: all others are at loopback."""
    at_loopback = [server.address.startswith(LOOPBACK) for server in zone.servers]
    return any(at_loopback) and not all(at_loopback)


def _leaders(answers: Mapping[Server, ServerAnswer]) -> list[Server]:
    return [
        server
        for server, answer in answers.items()
        if answer.raft is not None and server.leads_in(answer.raft.state)
    ]


def _one_leader(answers: Mapping[Server, ServerAnswer]) -> Leader | None:
    leaders = _leaders(answers)
    answer = answers[leaders[0]] if len(leaders) == 1 else ServerAnswer()
    if answer.raft is None or answer.zone is None:
        return None
    return Leader(leaders[0], answer.raft, answer.zone, answer.read_at)
