"""Observation: who is healthy, who leads, and what is merely not known."""

import threading
from collections.abc import Sequence
from dataclasses import replace
from typing import NoReturn

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.simulated.api import ONE_AT_A_TIME
from tests.fakes.simulated.cluster import SimulatedCluster, quiet_zone
from tests.fakes.simulated.machines import ZONE, ZONE_POOL, list_alone, row_of
from tests.fakes.simulated.raft import Oned, endpoint

from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.facts import FrontEndFacts, Unknown
from onebaton.core.model.image import Schema
from onebaton.core.model.node import Node, NodeSpec, NodeState, SshTarget
from onebaton.core.model.world import Health, World
from onebaton.core.model.zone import RaftState, Server, Zone
from onebaton.machines.oned.observe import Observer

VIP = endpoint("10.0.0.100")
FACTS = FrontEndFacts(
    oned_active=True,
    oned_masked=False,
    oned_enabled=True,
    holds_vip=False,
    server_id=0,
    package_version="6.10.0",
    database=None,
    schema=None,
    secret_digest="d",
    known_servers=frozenset(),
    disk_free_bytes=10**9,
)


class Machines:
    """``facts_of`` of the port FrontEnds; what it was asked for is kept."""

    def __init__(self, **facts: FrontEndFacts | Unknown) -> None:
        self.facts = facts
        self.asked: list[SshTarget] = []
        self.raft = self

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, FrontEndFacts | Unknown]:
        self.asked += hosts
        return {h.name: self.facts.get(h.name, Unknown("no answer over ssh")) for h in hosts}

    def stored_zone(self, host: SshTarget) -> NoReturn:
        raise UnavailableError(f"MariaDB does not answer on {host.name}")


class Nodes:
    """``nodes`` of the port Platform."""

    def __init__(self, *nodes: Node) -> None:
        self._nodes = nodes

    def nodes(self) -> tuple[Node, ...]:
        return self._nodes


def node(name: str, address: str, state: NodeState = NodeState.RUNNING) -> Node:
    return Node(NodeSpec(name, address, "image", "sha256:1", "a"), state, f"i-{name}")


N1, N2, N3 = (node(f"a{i}", f"10.0.0.{10 + i}") for i in (1, 2, 3))


def observe(cluster: SimulatedCluster, **settings: object) -> World:
    """An observation of a zone of three, on nodes a1, a2, a3 by default."""
    arguments = {
        "frontends": Machines(a1=replace(FACTS, holds_vip=True), a2=FACTS, a3=FACTS),
        "platform": Nodes(N1, N2, N3),
        "endpoints": [VIP, *cluster.endpoints],
        "max_lag_records": 10,
        "clock": VirtualClock(),
        "rate_interval_s": 0.0,
    } | settings
    return Observer(cluster.api, **arguments).observe()


@pytest.fixture
def cluster() -> SimulatedCluster:
    return quiet_zone()


def server(cluster: SimulatedCluster, name: str) -> Oned:
    return cluster.raft.oneds[name]


def log(cluster: SimulatedCluster, records: int, *names: str) -> None:
    """These servers store more records; the others do not get them."""
    with ONE_AT_A_TIME:
        for name in names * records:
            server(cluster, name).database.append(1, ("template_pool", "0", ""))


def let_list(cluster: SimulatedCluster, name: str, *ids: int) -> None:
    """A follower's database lists only these servers."""
    server(cluster, name).database.tables[ZONE_POOL] = {
        ZONE: row_of(cluster.servers[i] for i in ids)
    }


def member(world: World, name: str):
    return next(m for m in world.members if m.server.name == name)


def test_a_healthy_zone(cluster):
    world = observe(cluster)
    assert [m.server.id for m in world.members] == [0, 1, 2]
    assert [m.health for m in world.members] == [Health.HEALTHY] * 3
    assert [m.problem for m in world.members] == [None] * 3
    assert [m.lag for m in world.members] == [0, 0, 0]
    assert world.leader is not None
    assert world.leader.server.name == "n1"
    assert [m.node for m in world.members] == [N1, N2, N3]
    assert world.vip_holders == ("a1",)
    assert world.node_facts == {}
    assert world.settings is not None
    assert world.settings.log_retention == 250000
    assert {m.version for m in world.members} == {"6.10.0"}


def test_calls_grow_with_the_servers_and_no_faster():
    def calls(size: int) -> int:
        cluster = quiet_zone(**{f"n{i}": f"10.0.1.{i}" for i in range(size)})
        observe(cluster)
        return len(cluster.api.calls)

    three, six, twelve = calls(3), calls(6), calls(12)
    assert twelve - six <= 2 * (six - three)


def test_no_endpoint_answers(cluster):
    for name in cluster.machines:
        cluster.kill(name)
    with pytest.raises(UnavailableError) as caught:
        observe(cluster)
    assert "unreachable" in caught.value.message
    assert len(caught.value.details) == 4
    assert VIP in caught.value.details[0]
    assert caught.value.resolution


def test_a_zone_whose_last_server_waits_for_its_supervisor_is_read_from_the_database(cluster):
    stored = observe(cluster).zone
    for name in cluster.machines:
        cluster.kill(name)
    machines = Machines(a1=replace(FACTS, is_start_pending=True))
    machines.stored_zone = lambda _host: stored
    world = observe(cluster, frontends=machines)
    assert (world.zone, world.leader) == (stored, None)
    assert not world.quorum.holds


def test_the_next_endpoint_is_asked_when_the_vip_is_dead(cluster):
    world = observe(cluster, endpoints=[endpoint("10.0.0.99"), endpoint("10.0.0.12")])
    assert len(world.members) == 3


def test_a_vip_that_the_leader_holds_and_nobody_reaches_is_reported(cluster):
    nowhere = endpoint("10.0.0.99")
    assert observe(cluster).vip_problem == ""
    assert nowhere in observe(cluster, endpoints=[nowhere, endpoint("10.0.0.12")]).vip_problem
    # Without the address the leader cannot answer there: that is reported separately.
    bare = Machines(a1=FACTS, a2=FACTS, a3=FACTS)
    world = observe(cluster, endpoints=[nowhere, endpoint("10.0.0.12")], frontends=bare)
    assert world.vip_problem == ""


def test_a_wrong_password_is_refused(cluster):
    cluster.api.secrets = "oneadmin:wrong"
    with pytest.raises(RefusedError) as caught:
        observe(cluster)
    assert "authenticated" in caught.value.message


def test_one_server_with_other_secrets(cluster):
    server(cluster, "n2").secrets = "oneadmin:another"
    world = observe(cluster)
    assert member(world, "n2").health is Health.UNHEALTHY
    assert "secrets differ" in member(world, "n2").problem
    assert member(world, "n3").health is Health.HEALTHY


def test_hung_is_unknown_and_costs_one_question(cluster):
    def hang(_method: str, at: str) -> None:
        if at == endpoint("10.0.0.13"):
            raise UnavailableError("no whole answer within 2 s")

    cluster.api.before = hang
    world = observe(cluster)
    assert member(world, "n3").health is Health.UNKNOWN
    assert member(world, "n3").raft is None
    assert member(world, "n3").lag is None
    assert sum(at == endpoint("10.0.0.13") for _, at in cluster.api.calls) == 1


def test_down_is_seen_over_ssh(cluster):
    cluster.kill("n3")
    down = replace(FACTS, oned_active=False)
    world = observe(cluster, frontends=Machines(a1=FACTS, a2=FACTS, a3=down))
    assert member(world, "n3").health is Health.UNHEALTHY
    assert "not running" in member(world, "n3").problem
    world = observe(cluster, frontends=Machines(a3=replace(down, oned_masked=True)))
    assert "masked" in member(world, "n3").problem


def test_neither_ssh_nor_api_is_unknown(cluster):
    cluster.kill("n3")
    world = observe(cluster, frontends=Machines())
    assert member(world, "n3").health is Health.UNKNOWN
    assert member(world, "n3").facts is None


@pytest.mark.parametrize(
    ("change", "text"),
    [
        ({"state": RaftState.CANDIDATE}, "candidate"),
        ({"state": RaftState.SOLO}, "solo"),
        ({"term": 3}, "is in term 3, the leader in term 2"),
        ({"term": 4294967295}, "other secrets"),
        ({"server_id": 7}, "calls itself server 7"),
        ({"server_id": -1}, "SERVER_ID is wrong"),
    ],
)
def test_an_unhealthy_follower(cluster, change, text):
    for name, value in change.items():
        setattr(server(cluster, "n2"), name, value)
    world = observe(cluster)
    assert member(world, "n2").health is Health.UNHEALTHY
    assert text in member(world, "n2").problem
    assert member(world, "n1").health is Health.HEALTHY
    assert member(world, "n3").health is Health.HEALTHY


def test_a_follower_with_another_server_list(cluster):
    let_list(cluster, "n2", 1, 2)
    world = observe(cluster)
    assert [m.health for m in world.members] == [Health.HEALTHY, Health.UNHEALTHY, Health.HEALTHY]
    assert "lists the servers 1, 2, the leader lists 0, 1, 2" in member(world, "n2").problem


@pytest.mark.parametrize(("behind", "health"), [(10, Health.HEALTHY), (11, Health.LAGGING)])
def test_the_lag_that_is_allowed(cluster, behind, health):
    log(cluster, behind, "n1", "n3")
    world = observe(cluster)
    assert member(world, "n2").lag == behind
    assert member(world, "n2").health is health


def test_ahead_of_the_leader_is_no_negative_lag(cluster):
    log(cluster, 5, "n2")
    assert member(observe(cluster), "n2").lag == 0


def test_lag_is_judged_while_writes_continue(cluster):
    """The followers are asked first, then 100 records are written, then the leader is asked."""
    asked = threading.Barrier(3)
    leader, *followers = (endpoint(f"10.0.0.{number}") for number in (11, 12, 13))

    def write(method: str, at: str) -> None:
        if method == "zone" and at in followers:
            asked.wait(5)  # a follower has reported its log index by now
        if method == "raft_status" and at == leader:
            asked.wait(5)
            log(cluster, 100, "n1", "n2", "n3")

    cluster.api.before = write
    world = observe(cluster)
    assert [m.lag for m in world.members] == [0, 0, 0]
    assert [m.health for m in world.members] == [Health.HEALTHY] * 3


def test_a_follower_that_is_late_for_a_second_is_healthy(cluster):
    """Its machine was busy: it takes 20 records each time it is asked."""
    log(cluster, 100, "n1", "n3")

    def replicate(method: str, at: str) -> None:
        if method == "raft_status" and at == endpoint("10.0.0.12"):
            log(cluster, 20, "n2")

    cluster.api.before = replicate
    world = observe(cluster)
    assert member(world, "n2").health is Health.HEALTHY


def test_a_follower_that_is_stalled_is_seen_while_writes_continue(cluster):
    def write(_method: str, _endpoint: str) -> None:
        log(cluster, 100, "n1", "n3")

    cluster.api.before = write
    world = observe(cluster)
    assert member(world, "n2").health is Health.LAGGING
    assert member(world, "n3").health is Health.HEALTHY


def test_no_leader(cluster):
    server(cluster, "n1").state = RaftState.FOLLOWER
    world = observe(cluster, endpoints=list(cluster.endpoints))
    assert world.leader is None
    assert world.settings is None
    assert {m.health for m in world.members} == {Health.UNHEALTHY}
    assert {m.problem for m in world.members} == {"the zone has no leader"}


def test_two_leaders_are_two_leaders(cluster):
    server(cluster, "n2").state = RaftState.LEADER
    server(cluster, "n2").term += 1
    world = observe(cluster)
    assert world.leader is None
    assert [m.server.name for m in world.members if m.is_leader] == ["n1", "n2"]
    assert "2 leaders: n1, n2" in member(world, "n1").problem
    assert {m.health for m in world.members} == {Health.UNHEALTHY}


def test_two_holders_of_the_vip_are_two(cluster):
    both = replace(FACTS, holds_vip=True)
    assert observe(cluster, frontends=Machines(a1=both, a3=both)).vip_holders == ("a1", "a3")


def test_the_leaders_list_counts_when_the_first_to_answer_is_behind(cluster):
    let_list(cluster, "n2", 0, 1)
    world = observe(cluster, endpoints=[endpoint("10.0.0.12")])
    assert [m.server.id for m in world.members] == [0, 1, 2]
    assert len(world.zone.servers) == 3
    assert member(world, "n2").health is Health.UNHEALTHY


def test_a_disabled_zone(cluster):
    cluster.enabled = False
    assert not observe(cluster).zone.enabled


def test_nodes_that_are_no_members(cluster):
    spare, gone = node("b1", "10.0.0.21"), node("b2", "10.0.0.22", NodeState.VANISHED)
    machines = Machines(b1=replace(FACTS, holds_vip=True), a1=FACTS)
    world = observe(cluster, frontends=machines, platform=Nodes(N1, spare, gone))
    assert set(world.node_facts) == {"b1"}
    assert world.vip_holders == ("b1",)
    assert member(world, "n2").node is None
    assert member(world, "n2").host == SshTarget("n2", "10.0.0.12")
    asked = [(h.name, h.address) for h in machines.asked]
    assert asked == [
        ("a1", "10.0.0.11"),
        ("n2", "10.0.0.12"),
        ("n3", "10.0.0.13"),
        ("b1", "10.0.0.21"),
    ]


def test_a_machine_of_another_owner_with_a_nodes_name(cluster):
    """The server n2 runs elsewhere, and a node that is no member is called n2 too."""
    namesake = node("n2", "10.0.0.21")
    world = observe(
        cluster,
        frontends=Machines(n2=replace(FACTS, holds_vip=True)),
        platform=Nodes(namesake),
    )
    assert member(world, "n2").facts is None
    assert world.node_facts["n2"].holds_vip


def test_records_per_second(cluster):
    clock = VirtualClock(on_sleep=lambda _: log(cluster, 40, "n1"))
    world = observe(cluster, clock=clock, rate_interval_s=0.5)
    assert world.read_at == clock.monotonic() - 0.5
    assert world.records_per_second == pytest.approx(80.0)
    assert clock.monotonic() == 0.5


def test_an_answer_past_the_deadline_is_unknown(cluster):
    over = threading.Event()

    def hang(_method: str, at: str) -> None:
        if at == endpoint("10.0.0.13"):
            over.wait(5)

    cluster.api.before = hang
    try:
        world = observe(cluster, deadline_s=0.2)
    finally:
        over.set()
    assert member(world, "n3").health is Health.UNKNOWN
    assert "within 0.2 s" in member(world, "n3").problem
    assert member(world, "n2").health is Health.HEALTHY


def test_a_list_that_comes_with_the_next_heartbeat_is_the_leaders(cluster):
    """A follower applies an ``addserver`` only when it hears that it was committed."""
    let_list(cluster, "n2", 0, 1)

    def heartbeat(now: float) -> None:
        if now >= 100.5:
            let_list(cluster, "n2", 0, 1, 2)

    clock = VirtualClock(100.0, heartbeat)
    assert member(observe(cluster, clock=clock), "n2").health is Health.HEALTHY
    assert clock.now() <= 101.0


# In the middle of a cut-over

OLD = Zone(
    0,
    "OpenNebula",
    True,
    tuple(Server(i, f"n{i + 1}", endpoint(f"10.0.0.{11 + i}")) for i in range(3)),
)
PRIOR = CutoverRecord(
    zone=OLD,
    leader_id=0,
    node="b1",
    schema=Schema("6.10.0", "6.10.0"),
    version="6.10.0",
    image_digest="sha256:2",
    way="stand-by",
    phase=CutoverPhase.CUTTING,
    began_at=0.0,
)
NEW = Server(3, "b1", endpoint("10.0.0.21"))


def new_candidate() -> SimulatedCluster:
    """Only the new server runs, and it does not lead yet."""
    cluster = quiet_zone(b1=NEW.address)
    server(cluster, "b1").state, cluster.machines["b1"].holds_vip = RaftState.CANDIDATE, False
    return cluster


@pytest.mark.parametrize("phase", list(CutoverPhase))
def test_the_record_of_a_cut_over_is_part_of_the_world(cluster, phase):
    last_cutover = replace(PRIOR, phase=phase)
    world = observe(cluster, last_cutover=last_cutover)
    assert world.last_cutover == last_cutover
    assert world.leader is not None
    assert world.zone.servers == OLD.servers


def test_while_cutting_over_only_the_vip_answers_for_the_zone():
    """The new server answers at its own address; the old ones are stopped."""
    cluster = new_candidate()
    spare = node("b1", "10.0.0.21")
    machines = Machines(b1=FACTS, a1=replace(FACTS, oned_active=False, oned_masked=True))
    world = observe(
        cluster, last_cutover=PRIOR, frontends=machines, platform=Nodes(N1, N2, N3, spare)
    )
    assert world.zone == OLD
    assert [m.server for m in world.members] == list(OLD.servers)
    assert world.leader is None
    first = member(world, "n1")
    assert first.facts is not None
    assert first.facts.oned_masked
    assert "masked" in first.problem
    assert world.node_facts["b1"].oned_active
    assert not any(at == NEW.endpoint for _, at in cluster.api.calls)


def test_the_new_zone_is_the_zone_once_it_answers_at_the_vip():
    world = observe(
        quiet_zone(b1=NEW.address), last_cutover=PRIOR, platform=Nodes(node("b1", "10.0.0.21"))
    )
    assert [m.server.name for m in world.members] == ["b1"]
    assert world.leader is not None


@pytest.mark.parametrize("phase", [CutoverPhase.SERVED, CutoverPhase.FINAL])
def test_a_zone_that_is_down_after_a_cut_over_is_unreachable_and_not_the_old_one(phase):
    with pytest.raises(UnavailableError):
        observe(SimulatedCluster([]), last_cutover=replace(PRIOR, phase=phase), endpoints=[VIP])


def test_a_stand_by_that_is_held_does_not_speak_for_the_zone():
    """Its list is filled up with servers at its own loopback."""
    cluster = new_candidate()
    list_alone(server(cluster, "b1").database, NEW)
    with pytest.raises(UnavailableError) as caught:
        observe(cluster, endpoints=[VIP, NEW.endpoint])
    assert any("a new server that no zone lists yet" in text for text in caught.value.details)
