"""The contract of a cut-over's ports, for the simulated machines and the real adapters.

An old server with 6.10.0 leads, and a new node has 7.0.2. The tests run in order; each begins where
the last one ended.
"""

from collections.abc import Callable, Iterator

import pytest
from tests.contract.node_lab import (
    ELECTION_MS,
    KINDS,
    SCHEMAS,
    TIMEOUT_S,
    TWICE,
    NodeLab,
    open_lab,
)
from tests.integration.cutover_ports import CutoverPorts

from onebaton.core.errors import (
    DeadlineError,
    RefusedError,
    StepFailedError,
    UnavailableError,
    ZoneRefusal,
)
from onebaton.core.model.cutover import Batch, WritesSinceCut
from onebaton.core.model.facts import PremigratedCopy, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import RaftState, Server, Vip
from onebaton.core.ports import AutoRestart, Copies, Databases, SingleFrontEnd, StandBy

pytestmark = pytest.mark.contract

VERSION = "7.0.2"
#: The table that the lab writes to.
TABLE = "template_pool"
#: Seconds after which an old server asks the new node for the decision.
RETURN_S = 15
#: A candidate raises its term all the time, but never by this much during a test.
TERMS_AHEAD = 1000
ANY = Server(0, "any", "http://127.0.0.1:2633/RPC2")
ANY_VIP = Vip("10.201.86.100", 24, "eth0")
#: A call of each method.
CALLS: dict[str, Callable[[CutoverPorts, SshTarget], object]] = {
    "begin": lambda port, host: port.begin(host, timeout_s=TIMEOUT_S),
    "follow": lambda port, host: port.follow(host, host, timeout_s=TIMEOUT_S),
    "prime": lambda port, host: port.prime(host, host, timeout_s=TIMEOUT_S).__enter__(),
    "differing_rows": lambda port, host: port.differing_rows(host, host),
    "replica_checksums": lambda port, host: port.replica_checksums(host),
    "hold": lambda port, host: port.hold(
        host, server=ANY, election_timeout_ms=1000, outside=[host.address], timeout_s=TIMEOUT_S
    ),
    "suspended": lambda port, host: port.suspended(host, outside=["192.0.2.1"]).__enter__(),
    "held_status": lambda port, host: port.held_status(host),
    "heartbeat": lambda port, host: port.heartbeat(host, 1),
    "pause_election": lambda port, host: port.pause_election(host, server=ANY),
    "unfence": lambda port, host: port.unfence(host, server=ANY),
    "promote": lambda port, host: port.promote(host, server=ANY),
    "start": lambda port, host: port.start(host),
    "assign_vips": lambda port, host: port.assign_vips(host, [ANY_VIP]),
    "keep_hypervisor": lambda port, host: port.keep_hypervisor(host, ("host:0",)),
    "track_changes": lambda port, host: port.track_changes(host, is_on=False),
    "move_monitoring": lambda port, host: port.move_monitoring(host),
    "open_decision": lambda port, host: port.open_decision(host),
    "decide": lambda port, host: port.decide(host, release=False),
    "arm_auto_restart": lambda port, host: port.arm_auto_restart(
        host, host, host_keys="", after_s=600
    ),
    "cancel_auto_restart": lambda port, host: port.cancel_auto_restart(host),
    "abort_cut": lambda port, host: port.abort_cut(host),
    "is_abandoned": lambda port, host: port.is_abandoned(host),
    "list_alone": lambda port, host: port.list_alone(host, server=ANY),
    "upgrade": lambda port, host: port.upgrade(host, timeout_s=TIMEOUT_S),
    "written_since": lambda port, host: port.written_since(host, 0),
    "mark_complete": lambda port, host: port.mark_complete(host),
    "settle": lambda port, host: port.settle(host),
    "discard": lambda port, host: port.discard(host),
}


@pytest.fixture(scope="module", params=KINDS)
def lab(request, tmp_path_factory) -> Iterator[NodeLab]:
    folder = tmp_path_factory.mktemp("standby")
    with open_lab(request.param, folder, version=VERSION, subnet="10.201.86") as lab:
        yield lab


@pytest.fixture
def port(lab: NodeLab) -> CutoverPorts:
    return lab.standby


@pytest.fixture
def old(lab: NodeLab) -> SshTarget:
    return lab.hosts[0]


@pytest.fixture
def new(lab: NodeLab) -> SshTarget:
    return lab.hosts[1]


def seed(lab: NodeLab) -> None:
    old, new = lab.hosts
    lab.frontends.database.seed(old, [new], timeout_s=TIMEOUT_S)
    lab.configure(new, lab.server(new))


def follow(lab: NodeLab, up_to: int | None = None) -> Batch:
    return lab.standby.follow(*lab.hosts, up_to=up_to, timeout_s=TIMEOUT_S)


def hold(lab: NodeLab, *, election_ms: int = ELECTION_MS, timeout_s: float = TIMEOUT_S) -> bool:
    old, new = lab.hosts
    return lab.standby.hold(
        new,
        server=lab.server(new),
        election_timeout_ms=election_ms,
        outside=[old.address, lab.vip],
        timeout_s=timeout_s,
    )


def read_stage(lab: NodeLab) -> PremigrationStage | None:
    premigrated = lab.frontends.facts(lab.hosts[1]).premigrated
    return premigrated and premigrated.stage


def wait_candidate(lab: NodeLab) -> int:
    """Wait until the held server stands for election; returns its term."""
    port, new = lab.standby, lab.hosts[1]
    lab.wait_for(lambda: port.held_status(new).state is RaftState.CANDIDATE, "a candidate")
    return port.held_status(new).term


def send_heartbeat(lab: NodeLab) -> bool:
    """Make the new server a follower; returns whether it answered."""
    new = lab.hosts[1]
    status = lab.standby.held_status(new)
    if status is not None:
        lab.standby.heartbeat(new, status.term + TERMS_AHEAD)
    return status is not None


def assert_nothing_is_released(lab: NodeLab, problem: str) -> None:
    new = lab.hosts[1]
    for call in (lab.standby.unfence, lab.standby.promote):
        with pytest.raises(StepFailedError, match=problem):
            call(new, server=lab.server(new))
    assert not lab.frontends.facts(new).oned_enabled


# Bare machines


def test_every_method_is_called_on_an_unreachable_machine():
    ports = (Copies, StandBy, SingleFrontEnd, AutoRestart, Databases)
    methods = {name for port in ports for name in dir(port) if not name.startswith("_")}
    # These two raise no error.
    assert methods == {*CALLS, "keeping_in_sync", "postponing"}


@pytest.mark.parametrize("method", CALLS)
def test_an_unreachable_machine_is_unavailable_and_an_impostor_is_refused(lab, port, method):
    with pytest.raises(UnavailableError):
        CALLS[method](port, lab.gone)
    with pytest.raises(RefusedError, match="a changed ssh host key"):
        CALLS[method](port, lab.impostor)


@pytest.mark.parametrize(
    ("method", "error"),
    [
        ("begin", RefusedError),
        ("follow", StepFailedError),
        ("prime", StepFailedError),
        ("differing_rows", StepFailedError),
        ("replica_checksums", StepFailedError),
        ("hold", RefusedError),
        ("heartbeat", UnavailableError),
        ("unfence", StepFailedError),
        ("promote", StepFailedError),
        ("list_alone", StepFailedError),
        ("written_since", StepFailedError),
    ],
)
def test_a_call_that_needs_a_database_or_a_server_fails_without(lab, port, new, method, error):
    with pytest.raises(error):
        CALLS[method](port, new)
    assert read_stage(lab) is None


def test_a_bare_machine_has_nothing_to_undo(lab, port, new):
    port.settle(new)
    port.cancel_auto_restart(new)
    assert port.held_status(new) is None
    assert not port.is_abandoned(new)
    assert lab.read_unit(new) == set()


# The zone's own database


def test_writes_since_an_index_are_counted_by_table(lab, port, old):
    lab.bootstrap(old)
    lab.create_vm(old, "web")
    index = lab.frontends.raft.log_position(old).last_index
    assert port.written_since(old, index) == WritesSinceCut(0, None, None, {})
    for _ in range(3):
        lab.write(old)
    last = lab.frontends.raft.log_position(old).last_index
    written = port.written_since(old, index)
    assert (written.records, written.objects, written.purged) == (last - index, {TABLE: 3}, False)
    assert 0 < written.first_at <= written.last_at
    lab.purge_log(old, below=last)
    written = port.written_since(old, index)
    assert (written.records, written.purged) == (1, True)


def test_the_database_of_a_running_server_is_not_migrated(port, old):
    for migrate in (port.begin, port.upgrade):
        with pytest.raises(RefusedError, match="oned runs"):
            migrate(old, timeout_s=TIMEOUT_S)


def test_a_server_list_is_written_beneath_a_running_server(lab, port, old):
    port.list_alone(old, server=lab.server(old))
    assert lab.frontends.raft.stored_zone(old).servers == (lab.server(old),)


# The offline migration


def test_a_failed_migration_is_not_continued(lab, port, old, new):
    lab.frontends.secrets.copy_secrets(old, [new])
    seed(lab)
    with lab.broken_migrator(new), pytest.raises(StepFailedError):
        port.upgrade(new, timeout_s=TIMEOUT_S)
    with pytest.raises(RefusedError, match="did not complete"):
        port.upgrade(new, timeout_s=TIMEOUT_S)


def test_a_new_seed_is_migrated(lab, port, old, new):
    seed(lab)
    for _ in TWICE:
        assert port.upgrade(new, source=old, timeout_s=TIMEOUT_S).status == 0
    facts = lab.frontends.facts(new)
    assert (facts.schema, facts.premigrated) == (SCHEMAS[VERSION], None)
    assert facts.database == lab.frontends.raft.log_position(old)
    assert lab.list_vms(new) == lab.list_vms(old) != []


def test_a_migrated_table_with_fewer_rows_than_the_source_is_an_error(lab, port, old, new):
    lab.write(old)
    with pytest.raises(StepFailedError, match=f"loses rows of {TABLE}"):
        port.upgrade(new, source=old, timeout_s=TIMEOUT_S)


def test_a_server_is_listed_alone(lab, port, new):
    for _ in TWICE:
        port.list_alone(new, server=lab.server(new))
        zone = lab.frontends.raft.stored_zone(new)
        assert (zone.servers, zone.enabled) == ((lab.server(new),), True)


def test_a_server_is_not_started_after_the_cut_over_was_aborted(lab, port, new):
    for _ in TWICE:
        port.abort_cut(new)
        assert port.is_abandoned(new)
    with pytest.raises(RefusedError, match="was aborted"):
        port.start(new)
    assert lab.read_unit(new) == set()
    assert port.open_decision(new) == port.open_decision(new) != ""
    assert not port.is_abandoned(new)


def test_a_start_does_not_wait_for_the_result(lab, port, new):
    with lab.broken_oned(new):
        port.start(new)
        assert port.held_status(new) is None
        assert lab.frontends.facts(new).oned_enabled
        lab.frontends.service.stop(new, mask=True, timeout_s=TIMEOUT_S)


def test_a_started_server_leads_alone(lab, port, old, new):
    lab.frontends.service.freeze(old, [], drain_s=0.0)
    for _ in TWICE:
        port.start(new)
    lab.wait_leading(new)
    assert lab.read_unit(new) == {"active", "enabled", "vip"}
    assert lab.frontends.facts(new).known_servers == {lab.server(new).known_as}


def test_a_leader_that_keeps_its_virtual_ip_is_not_discarded(lab, port, new):
    with lab.stuck(new), pytest.raises(StepFailedError):
        port.discard(new)
    assert lab.read_unit(new) >= {"masked", "vip"}
    assert lab.frontends.facts(new).database is not None
    assert not port.is_abandoned(new)


def test_a_discarded_server_is_masked_and_has_no_database(lab, port, new):
    lab.frontends.service.note_parked(new, 1234.5)
    for _ in TWICE:
        port.discard(new)
        facts = lab.frontends.facts(new)
        assert (facts.database, facts.parked_at) == (None, None)
        assert lab.read_unit(new) == {"masked"}
    assert port.is_abandoned(new)


# A copy that is premigrated


def test_a_database_that_is_no_seed_is_not_set_aside(lab, port, old):
    lab.wait_frozen(old)
    with pytest.raises(RefusedError, match="no complete seed"):
        port.begin(old, timeout_s=TIMEOUT_S)
    lab.frontends.service.start(old, timeout_s=TIMEOUT_S)
    lab.wait_leading(old)


def test_a_failed_migrator_leaves_a_replica_on_which_nothing_is_held(lab, port, new):
    seed(lab)
    with lab.broken_migrator(new), pytest.raises(StepFailedError):
        port.begin(new, timeout_s=TIMEOUT_S)
    assert read_stage(lab) is PremigrationStage.REPLICATED
    with pytest.raises(RefusedError):
        hold(lab)


def test_a_migration_begins_again_from_the_replica_or_a_newer_seed(lab, port, old, new):
    def begin() -> None:
        assert port.begin(new, timeout_s=TIMEOUT_S).status == 0
        position, checksums = lab.frontends.raft.table_checksums(old)
        facts = lab.frontends.facts(new)
        assert facts.premigrated == PremigratedCopy(PremigrationStage.MIGRATED, position)
        assert (facts.schema, facts.database) == (SCHEMAS[VERSION], position)
        assert port.replica_checksums(new) == (position, checksums)

    begin()
    lab.write(old)
    seed(lab)
    begin()


def test_each_change_is_brought_over_once(lab, port, old, new):
    begin = lab.frontends.raft.log_position(old)
    lab.write(old)
    middle = lab.frontends.raft.log_position(old)
    lab.write(old)
    batch = follow(lab, middle.last_applied)
    assert (batch.records, batch.reached) == (middle.last_applied - begin.last_applied, middle)
    assert batch.rows[TABLE] == 1
    assert batch.migrator_s > 0
    assert follow(lab, middle.last_applied) == Batch(0, {}, middle, 0.0)
    assert lab.frontends.facts(new).database == middle


def test_the_rows_of_a_failed_batch_come_with_the_next(lab, port, old, new):
    with lab.broken_migrator(new):
        for _ in TWICE:
            with pytest.raises(StepFailedError):
                follow(lab)
    batch = follow(lab)
    assert (batch.records, batch.rows[TABLE]) == (0, 1)
    assert lab.frontends.facts(new).database == batch.reached
    assert port.replica_checksums(new) == lab.frontends.raft.table_checksums(old)


def test_a_primed_batch_has_the_rows_from_before_and_after_the_priming(lab, port, old, new):
    lab.write(old)
    with port.prime(old, new, timeout_s=TIMEOUT_S):
        shipped = lab.frontends.raft.log_position(old)
        assert lab.frontends.facts(new).premigrated.replica == shipped
        lab.write(old)
        batch = follow(lab)
    assert (batch.records, batch.rows[TABLE]) == (batch.reached.last_index - shipped.last_index, 2)
    assert lab.frontends.facts(new).database == lab.frontends.raft.log_position(old)


def test_a_priming_that_is_not_used_loses_no_row(lab, port, old, new):
    lab.write(old)
    with port.prime(old, new, timeout_s=TIMEOUT_S):
        pass
    assert follow(lab).rows[TABLE] == 1


def test_a_differing_row_is_still_found_after_an_empty_batch(lab, port, old, new):
    assert port.differing_rows(old, new) == ()
    lab.corrupt_rows(old)
    assert port.differing_rows(old, new) == (TABLE,)
    assert follow(lab).records == 0
    assert port.differing_rows(old, new) == (TABLE,)


# A held server


def test_a_server_is_not_held_with_another_configuration(lab, new):
    with pytest.raises(StepFailedError, match="the stand-by's settings"):
        hold(lab, election_ms=ELECTION_MS + 1)
    assert not lab.frontends.facts(new).oned_active


def test_a_start_that_fails_or_takes_too_long_leaves_only_the_fence(lab, port, new):
    with lab.broken_oned(new), pytest.raises(StepFailedError, match="exited during startup"):
        hold(lab)
    with pytest.raises(RefusedError, match="is held on"):
        port.settle(new)
    with lab.slow_oned(new), pytest.raises(DeadlineError):
        hold(lab, timeout_s=1)
    assert lab.read_unit(new) == set()
    assert read_stage(lab) is PremigrationStage.MIGRATED
    assert_nothing_is_released(lab, "is not running")


def test_a_held_server_answers_only_on_its_node(lab, port, old, new):
    assert hold(lab)
    assert port.held_status(new).server_id == lab.server(new).id
    assert not hold(lab)
    facts = lab.frontends.facts(new)
    assert (facts.premigrated.stage, facts.has_no_voting_peers) == (PremigrationStage.HELD, True)
    assert facts.known_servers == {lab.server(new).known_as}
    assert lab.read_unit(new) == {"active"}
    assert lab.frontends.unreached(old, new, [2633]) == (2633,)
    assert lab.frontends.unreached(new, old, [22, 2634]) == (22, 2634)


def test_the_fence_refuses_a_connection_to_an_api_before_it_leaves_the_node(lab, old, new):
    """The target never answers, so the refusal comes from the fence."""
    assert lab.frontends.unreached(old, lab.gone, [2633]) == (2633,)
    assert lab.frontends.unreached(new, lab.gone, [2633]) == ()


def test_a_heartbeat_is_refused_in_an_old_term_and_accepted_in_a_new_one(lab, port, new):
    term = wait_candidate(lab)
    with pytest.raises(ZoneRefusal):
        port.heartbeat(new, term - 1)
    port.heartbeat(new, term + TERMS_AHEAD)
    assert port.held_status(new).term >= term + TERMS_AHEAD


def test_a_held_server_keeps_its_server_list_through_a_batch(lab, port, old, new):
    servers = lab.frontends.raft.stored_zone(new).servers
    lab.create_vm(old, "later")
    lab.write(old)
    assert follow(lab).rows[TABLE] == 1
    assert lab.list_vms(new) == lab.list_vms(old) != []
    assert lab.frontends.raft.stored_zone(new).servers == servers
    assert not hold(lab)


def test_the_copies_of_a_held_server_are_not_removed(port, new):
    for method in ("settle", "begin", "upgrade"):
        with pytest.raises(RefusedError):
            CALLS[method](port, new)


def test_a_held_server_is_restarted_with_a_changed_configuration(lab, new):
    server, longer = lab.server(new), ELECTION_MS + 1
    lab.frontends.configuration.configure(
        new, server_id=server.id, election_timeout_ms=longer, servers=[server]
    )
    assert hold(lab, election_ms=longer)
    assert not hold(lab, election_ms=longer)


def test_a_server_that_an_operator_restarted_is_not_released(lab, new):
    lab.restart_oned(new)
    assert_nothing_is_released(lab, "was restarted")
    lab.configure(new, lab.server(new))
    assert hold(lab)


def test_an_unfenced_server_is_reachable_and_still_cannot_lead(lab, port, old, new):
    for _ in TWICE:
        port.unfence(new, server=lab.server(new))
        facts = lab.frontends.facts(new)
        assert (facts.premigrated.stage, facts.has_no_voting_peers) == (
            PremigrationStage.HELD,
            True,
        )
        assert facts.known_servers == frozenset()
        assert lab.read_unit(new) == {"active"}
    assert lab.frontends.unreached(old, new, [2633]) == ()


def test_an_unfenced_server_is_restarted_to_be_held_again(lab, new):
    lab.configure(new, lab.server(new))
    assert hold(lab)
    assert lab.read_unit(new) == {"active"}


# Which generation serves


def test_an_old_server_that_cannot_ask_the_new_node_reports_it(lab, port, old, new):
    host_keys = port.open_decision(new)
    assert not port.arm_auto_restart(old, lab.gone, host_keys=host_keys, after_s=600)
    assert not port.arm_auto_restart(old, new, host_keys=port.open_decision(old), after_s=600)


def test_an_old_server_starts_again_unless_that_was_cancelled(lab, port, old, new):
    host_keys = port.open_decision(new)
    lab.frontends.service.freeze(old, [], drain_s=0.0)
    for _ in TWICE:
        assert port.arm_auto_restart(old, new, host_keys=host_keys, after_s=RETURN_S)
    for _ in TWICE:
        port.cancel_auto_restart(old)
    lab.clock.sleep(RETURN_S + 2)
    assert (lab.read_unit(old), port.is_abandoned(new)) == ({"masked"}, False)
    assert port.arm_auto_restart(old, new, host_keys=host_keys, after_s=0)
    lab.wait_leading(old)
    assert lab.read_unit(old) == {"active", "enabled", "vip"}
    assert port.is_abandoned(new)


def test_a_server_is_not_released_after_the_old_one_started_again(lab, port, new):
    with pytest.raises(RefusedError, match="was aborted"):
        port.promote(new, server=lab.server(new))
    facts = lab.frontends.facts(new)
    assert (facts.premigrated.stage, facts.has_no_voting_peers) == (PremigrationStage.HELD, True)


def test_a_released_server_leads_and_the_old_one_stays_down(lab, port, old, new):
    host_keys = port.open_decision(new)
    lab.frontends.service.freeze(old, [], drain_s=0.0)
    lab.wait_frozen(old)
    port.pause_election(new, server=lab.server(new))
    port.unfence(new, server=lab.server(new))
    for _ in TWICE:
        port.promote(new, server=lab.server(new))
    assert port.arm_auto_restart(old, new, host_keys=host_keys, after_s=0)
    # A candidate reads its server list again only after it has been a follower.
    lab.wait_for(lambda: send_heartbeat(lab), "a heartbeat")
    lab.wait_leading(new)
    lab.write(new)
    facts = lab.frontends.facts(new)
    assert (facts.premigrated.stage, facts.has_no_voting_peers) == (
        PremigrationStage.RELEASED,
        False,
    )
    assert facts.known_servers == {lab.server(new).known_as}
    assert lab.frontends.raft.stored_zone(new).servers == (lab.server(new),)
    assert lab.read_unit(new) == {"active", "enabled", "vip"}
    assert (lab.read_unit(old), port.is_abandoned(new)) == ({"masked"}, False)


def test_a_released_server_is_neither_held_nor_migrated_again(lab, port, new):
    with pytest.raises(RefusedError):
        hold(lab)
    assert lab.read_unit(new) == {"active", "enabled", "vip"}
    lab.frontends.service.stop(new, mask=True, timeout_s=TIMEOUT_S)
    with pytest.raises(RefusedError, match="may have accepted writes"):
        port.begin(new, timeout_s=TIMEOUT_S)
    assert_nothing_is_released(lab, "is not running")
    port.start(new)
    lab.wait_leading(new)


def test_a_settled_server_leads_without_its_copies(lab, port, new):
    for _ in TWICE:
        port.settle(new)
        assert read_stage(lab) is None
    with pytest.raises(StepFailedError):
        port.replica_checksums(new)
    lab.wait_leading(new)
    assert lab.frontends.facts(new).schema == SCHEMAS[VERSION]


def test_an_abort_overrides_a_release(port, new):
    port.abort_cut(new)
    assert port.is_abandoned(new)


def test_a_discarded_stand_by_has_no_fence_and_no_copies(lab, port, old, new):
    port.discard(new)
    seed(lab)
    port.begin(new, timeout_s=TIMEOUT_S)
    hold(lab)
    for _ in TWICE:
        port.discard(new)
        facts = lab.frontends.facts(new)
        assert (facts.database, facts.premigrated) == (None, None)
        assert lab.read_unit(new) == {"masked"}
    assert lab.frontends.unreached(old, new, [2633]) == ()
    with pytest.raises(RefusedError, match="no complete seed"):
        port.begin(new, timeout_s=TIMEOUT_S)


def test_a_complete_copy_counts_as_a_seed_and_keeps_its_replica_database_until_settled(
    lab, port, new
):
    seed(lab)
    port.begin(new, timeout_s=TIMEOUT_S)
    for _ in TWICE:
        port.mark_complete(new)
        facts = lab.frontends.facts(new)
        assert (facts.premigrated, facts.schema) == (None, SCHEMAS[VERSION])
    assert port.replica_checksums(new)[0] == facts.database
    port.settle(new)
    with pytest.raises(StepFailedError):
        port.replica_checksums(new)
