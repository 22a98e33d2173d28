"""The contract of the port ``FrontEnds``, for the simulated machines and the real adapter.

The tests run in order, from bare machines to a frozen zone; each begins where the last one ended.
"""

import inspect
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Protocol

import pytest
from tests.contract.node_lab import (
    ELECTION_MS,
    KINDS,
    SCHEMAS,
    TIMEOUT_S,
    TWICE,
    ZONE_NAME,
    NodeLab,
    open_lab,
)
from tests.integration.frontend_lab import endpoint

from onebaton.core import ports
from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.facts import FrontEndFacts, WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState, Server
from onebaton.core.ports import FrontEnds

pytestmark = pytest.mark.contract

PORTS = (2633, 2634)
ADDED, CONFLICTING = "/etc/one/added.conf", "/etc/one/conflicting.conf"
ANY = Server(0, "any", "http://127.0.0.1:2633/RPC2")
#: A call of each method that passes on the errors of ssh.
CALLS: dict[str, Callable[[FrontEnds, SshTarget], object]] = {
    "facts": lambda port, host: port.facts(host),
    "secret_digest": lambda port, host: port.secrets.secret_digest(host),
    "copy_secrets": lambda port, host: port.secrets.copy_secrets(host, [host]),
    "check_syntax": lambda port, host: port.configuration.check_syntax(host),
    "save_edits": lambda port, host: port.configuration.save_edits(
        [host], [], added=(), accepted=()
    ),
    "changed_configuration": lambda port, host: port.configuration.changed_configuration(host, b""),
    "inherit_configuration": lambda port, host: port.configuration.inherit_configuration(
        host, [host], accepted=()
    ),
    "seed": lambda port, host: port.database.seed(host, [host], timeout_s=TIMEOUT_S),
    "log_position": lambda port, host: port.raft.log_position(host),
    "ship_log": lambda port, host: port.raft.ship_log(host, host),
    "stored_zone": lambda port, host: port.raft.stored_zone(host),
    "table_checksums": lambda port, host: port.raft.table_checksums(host),
    "checksums_at_equal_index": lambda port, host: port.raft.checksums_at_equal_index(host, host),
    "configure": lambda port, host: port.configuration.configure(
        host, server_id=0, election_timeout_ms=1000
    ),
    "create_database": lambda port, host: port.database.create_database(host),
    "set_password": lambda port, host: port.secrets.set_password(host, "oneadmin", Secret("word")),
    "unreached": lambda port, host: port.unreached(host, host, PORTS),
    "start": lambda port, host: port.service.start(host, timeout_s=TIMEOUT_S),
    "start_waiting": lambda port, host: port.service.start_waiting(host, ANY, term=1),
    "start_held": lambda port, host: port.service.start_held(host, leads=False, serving=()),
    "start_held_solo": lambda port, host: port.service.start_held_solo(host),
    "wait_admissible": lambda port, host: port.service.wait_admissible(host, timeout_s=TIMEOUT_S),
    "admit": lambda port, host: port.service.admit(host, term=1),
    "restart_alone": lambda port, host: port.service.restart_alone(host, ANY),
    "note_known": lambda port, host: port.raft.note_known(host, [ANY]),
    "stop": lambda port, host: port.service.stop(host, mask=False, timeout_s=TIMEOUT_S),
    "note_parked": lambda port, host: port.service.note_parked(host, None),
    "cut_off_leader": lambda port, host: port.service.cut_off_leader(host, drain_s=0.0),
}


@pytest.fixture(scope="module", params=KINDS)
def lab(request, tmp_path_factory) -> Iterator[NodeLab]:
    folder = tmp_path_factory.mktemp("frontends")
    with open_lab(request.param, folder, version="6.10.0", subnet="10.201.85") as lab:
        yield lab


@pytest.fixture
def port(lab: NodeLab) -> FrontEnds:
    return lab.frontends


@pytest.fixture
def one(lab: NodeLab) -> SshTarget:
    return lab.hosts[0]


@pytest.fixture
def two(lab: NodeLab) -> SshTarget:
    return lab.hosts[1]


def list_future(lab: NodeLab, term: int) -> list[Server]:
    """The leader, and two servers that are foreseen in a term; the last one never joins."""
    leader, new = map(lab.server, lab.hosts)
    third = Server(2, lab.gone.name, endpoint(lab.gone))
    return [leader, replace(new, foreseen_in=term), replace(third, foreseen_in=term)]


def start_outside(lab: NodeLab) -> None:
    new, future = lab.hosts[1], list_future(lab, 0)
    lab.configure(new, *future)
    lab.frontends.service.start_waiting(new, lab.server(new), term=1, future=future)


def read_term(lab: NodeLab, host: SshTarget) -> int:
    return lab.api.raft_status(endpoint(host)).term


def wait_following(lab: NodeLab, host: SshTarget) -> None:
    lab.wait_for(lambda: lab.frontends.facts(host).waiting is None, f"{host.name} to follow")


# Bare machines


def test_every_method_is_called_on_an_unreachable_machine():
    parts = [part for name, part in vars(ports).items() if name.startswith("FrontEnd")]
    members = (inspect.getmembers(p, inspect.isfunction) for p in parts if Protocol in p.__bases__)
    methods = {name for found in members for name, _ in found if not name.startswith("_")}
    # With an empty inventory, apply_inventory needs no machine: see test_inventory.py.
    others = {"apply_inventory", "facts_of", "wait_ready", "freeze", "prepare_services"}
    assert methods == {*CALLS, *others}


@pytest.mark.parametrize("method", CALLS)
def test_an_unreachable_machine_is_unavailable_and_an_impostor_is_refused(lab, port, method):
    with pytest.raises(UnavailableError):
        CALLS[method](port, lab.gone)
    with pytest.raises(RefusedError, match="a changed ssh host key"):
        CALLS[method](port, lab.impostor)


def test_waiting_for_a_machine_ends_at_the_deadline(lab, port, one):
    port.wait_ready(one, timeout_s=TIMEOUT_S)
    with pytest.raises(DeadlineError):
        port.wait_ready(lab.gone, timeout_s=1)
    with pytest.raises(RefusedError, match="a changed ssh host key"):
        port.wait_ready(lab.impostor, timeout_s=TIMEOUT_S)


def test_a_bare_machine_has_only_its_package(lab, port, one):
    facts = port.facts(one)
    assert facts.package_version == "6.10.0"
    assert facts.disk_free_bytes > 0
    assert (facts.database, facts.schema, facts.premigrated) == (None, None, None)
    assert (facts.cluster, facts.parked_at, facts.waiting) == (None, None, None)
    assert (facts.known_servers, facts.has_no_voting_peers) == (frozenset(), False)
    assert lab.read_unit(one) == set()


def test_the_facts_of_several_machines_give_a_reason_for_each_failure(lab, port, one):
    found = port.facts_of([one, lab.gone, lab.impostor])
    assert isinstance(found[one.name], FrontEndFacts)
    assert "does not answer over ssh" in found[lab.gone.name].reason
    assert "a changed ssh host key" in found[lab.impostor.name].reason


def test_a_server_that_never_ran_is_stopped_and_noted_without_an_error(lab, port, one, two):
    port.service.stop(one, mask=False, timeout_s=TIMEOUT_S)
    port.raft.note_known(one, [lab.server(two)])
    assert lab.read_unit(one) == set()
    assert port.facts(one).known_servers == frozenset()


def test_a_database_without_tables_counts_as_none(port, one, two):
    for _ in TWICE:
        port.database.create_database(one)
    assert port.facts(one).database is None
    for host in (one, two):
        for read in (port.raft.log_position, port.raft.stored_zone, port.raft.table_checksums):
            with pytest.raises(StepFailedError):
                read(host)


@pytest.mark.parametrize("password", ["", "two\nlines"])
def test_a_password_that_is_not_one_line_is_refused(port, one, password):
    with pytest.raises(RefusedError):
        port.secrets.set_password(one, "oneadmin", Secret(password))


def test_setting_a_password_changes_the_digest_of_the_secrets_once(lab, port, one):
    before = port.facts(one).secret_digest
    port.secrets.set_password(one, "oneadmin", lab.password)
    after = port.facts(one).secret_digest
    port.secrets.set_password(one, "oneadmin", lab.password)
    assert port.facts(one).secret_digest == after != before


def test_a_conflicting_file_blocks_the_others_until_its_loss_is_accepted(lab, port, one, two):
    def list_changes(host: SshTarget) -> dict[str, bool]:
        changes = port.configuration.changed_configuration(host, lab.read_image_files())
        return {change.path: change.blocks(()) for change in changes}

    assert list_changes(one) == {}
    lab.add_file(one, ADDED, is_conflicting=False)
    lab.add_file(one, CONFLICTING, is_conflicting=True)
    assert list_changes(one) == {ADDED: False, CONFLICTING: True}
    with pytest.raises(RefusedError):
        port.configuration.inherit_configuration(one, [two], accepted=())
    assert list_changes(two) == {}
    for _ in TWICE:
        port.configuration.inherit_configuration(one, [two], accepted=(CONFLICTING,))
        assert list_changes(two) == {ADDED: False}


def test_the_configured_servers_are_unknown_before_a_start(lab, port, two):
    for _ in TWICE:
        port.configuration.configure(
            two, server_id=7, election_timeout_ms=4000, servers=[lab.server(two)]
        )
    facts = port.facts(two)
    assert (facts.server_id, facts.election_timeout_ms, facts.cluster) == (7, 4000, ZONE_NAME)
    assert facts.known_servers == frozenset()


def test_the_time_of_parking_is_noted_and_removed(port, two):
    for at in (1234.5, 1234.5, None, None):
        port.service.note_parked(two, at)
        assert port.facts(two).parked_at == at


# A zone of one server, and a copy of its database


def test_a_bootstrapped_server_leads_and_knows_itself(lab, port, one):
    lab.bootstrap(one)
    lab.write(one)
    facts = port.facts(one)
    assert lab.read_unit(one) == {"active", "enabled", "vip"}
    assert (facts.server_id, facts.election_timeout_ms) == (0, ELECTION_MS)
    assert facts.known_servers == {lab.server(one).known_as}
    assert (facts.schema, facts.database) == (SCHEMAS["6.10.0"], port.raft.log_position(one))
    zone = port.raft.stored_zone(one)
    assert (zone.id, zone.enabled, zone.servers) == (0, True, (lab.server(one),))


def test_starting_a_running_server_changes_nothing(lab, port, one):
    before, term = port.facts(one), read_term(lab, one)
    lab.configure(one, *list_future(lab, term))
    port.service.start(one, timeout_s=TIMEOUT_S)
    assert port.facts(one).known_servers == before.known_servers
    assert read_term(lab, one) == term


def test_a_database_with_tables_is_not_created_again(port, one):
    with pytest.raises(RefusedError):
        port.database.create_database(one)


def test_copied_secrets_have_the_digest_of_their_source(port, one, two):
    for _ in TWICE:
        port.secrets.copy_secrets(one, [two])
        assert port.facts(two).secret_digest == port.facts(one).secret_digest
    assert port.secrets.secret_digest(two) == port.facts(two).secret_digest


def test_a_seed_has_the_position_and_the_tables_of_its_source(port, one, two):
    for _ in TWICE:
        port.database.seed(one, [two], timeout_s=TIMEOUT_S)
        assert port.raft.table_checksums(two) == port.raft.table_checksums(one)
    assert port.facts(two).schema == port.facts(one).schema
    assert port.raft.stored_zone(two) == port.raft.stored_zone(one)


def test_a_seed_that_cannot_begin_leaves_every_target_unchanged(lab, port, one, two):
    lab.write(one)
    before = port.raft.log_position(two)
    for source, targets, error in (
        (one, [two, one], RefusedError),
        (one, [two, lab.gone], UnavailableError),
        (lab.gone, [two], UnavailableError),
    ):
        with pytest.raises(error):
            port.database.seed(source, targets, timeout_s=TIMEOUT_S)
        assert port.facts(two).database == before


def test_databases_at_different_positions_are_not_compared(port, one, two):
    assert port.raft.checksums_at_equal_index(one, two) == (
        (port.raft.log_position(one), {}),
        (port.raft.log_position(two), {}),
    )


def test_each_record_is_shipped_once(lab, port, one, two):
    begin, middle = (port.raft.log_position(host).last_applied for host in (two, one))
    lab.write(one)
    end = port.raft.log_position(one).last_applied
    assert [port.raft.ship_log(one, two, up_to=middle) for _ in TWICE] == [middle - begin, 0]
    assert port.raft.log_position(two).last_applied == middle
    assert [port.raft.ship_log(one, two) for _ in TWICE] == [end - middle, 0]
    checksums = port.raft.table_checksums(one)
    assert port.raft.checksums_at_equal_index(one, two) == (checksums, checksums)


def test_checksums_name_the_table_that_differs(lab, port, one, two):
    lab.corrupt_rows(two)
    (here, ours), (there, theirs) = port.raft.checksums_at_equal_index(one, two)
    assert here == there
    assert [table for table in ours if ours[table] != theirs[table]] == ["template_pool"]


def test_shipping_is_refused_beneath_a_running_server_and_over_a_gap(lab, port, one, two):
    with pytest.raises(RefusedError, match="oned runs"):
        port.raft.ship_log(two, one)
    lab.write(one)
    lab.purge_log(one, below=port.raft.log_position(one).last_applied)
    with pytest.raises(RefusedError, match="is too far behind to catch up"):
        port.raft.ship_log(one, two)
    port.database.seed(one, [two], timeout_s=TIMEOUT_S)


def test_a_port_is_unreached_only_if_nothing_answers(lab, port, one, two):
    assert port.unreached(two, one, PORTS) == ()
    assert port.unreached(two, lab.gone, PORTS) == PORTS
    with lab.closed_port(two, 2634):
        assert port.unreached(one, two, PORTS) == (2634,)


# A waiting server


def test_a_server_that_does_not_wait_is_not_admitted(port, two):
    with pytest.raises(StepFailedError, match="not ready to be admitted"):
        port.service.admit(two, term=1)


def test_a_waiting_server_that_ends_is_masked(lab, port, two):
    with lab.broken_oned(two):
        start_outside(lab)
        with pytest.raises(StepFailedError, match="exited during startup"):
            port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
    assert lab.read_unit(two) == {"masked"}
    assert port.facts(two).waiting is None


def test_a_waiting_server_that_starts_too_slowly_is_masked(lab, port, two):
    with lab.slow_oned(two):
        start_outside(lab)
        assert port.facts(two).waiting is WaitingState.STARTING
        with pytest.raises(StepFailedError, match="not ready to be admitted"):
            port.service.admit(two, term=1)
        with pytest.raises(DeadlineError):
            port.service.wait_admissible(two, timeout_s=1)
    assert lab.read_unit(two) == {"masked"}
    assert port.facts(two).waiting is None


def test_a_waiting_server_outside_of_the_zone_can_ask_for_no_vote(lab, port, one, two):
    future = list_future(lab, 0)
    lab.configure(two, *future)
    for _ in TWICE:
        port.service.start_waiting(two, lab.server(two), term=1, future=future)
    for _ in TWICE:
        port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
    facts = port.facts(two)
    assert (facts.waiting, facts.has_no_voting_peers) == (WaitingState.READY, True)
    assert facts.known_servers == {server.known_as for server in future}
    assert lab.read_unit(two) == {"active"}
    own, *others = port.raft.stored_zone(two).servers
    assert own == lab.server(two)
    assert [server.address for server in others] == ["127.0.0.1"] * 2
    with pytest.raises(UnavailableError):
        lab.api.raft_status(endpoint(two))
    assert port.unreached(one, two, PORTS) == ()


def test_the_firewall_of_a_waiting_server_answers_in_place_of_every_target(lab, port, two):
    assert port.unreached(two, lab.gone, PORTS) == ()


def test_a_waiting_server_takes_records_and_no_seed(lab, port, one, two):
    servers = port.raft.stored_zone(two).servers
    lab.write(one)
    assert port.raft.ship_log(one, two, keep_list=True) > 0
    assert port.raft.log_position(two) == port.raft.log_position(one)
    assert port.raft.stored_zone(two).servers == servers
    with pytest.raises(RefusedError, match="oned runs"):
        port.database.seed(one, [two], timeout_s=TIMEOUT_S)


def test_a_note_without_its_own_server_changes_nothing_on_a_waiting_server(lab, port, one, two):
    before = port.facts(two).known_servers
    port.raft.note_known(two, [lab.server(one)])
    assert port.facts(two).known_servers == before


def test_an_admitted_server_answers_and_takes_no_more_records(lab, port, one, two):
    term = read_term(lab, one)
    for _ in TWICE:
        port.service.admit(two, term=term)
        port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
        facts = port.facts(two)
        assert facts.waiting is WaitingState.ADMITTED
        assert facts.known_servers == {server.known_as for server in list_future(lab, term)}
    status = lab.api.raft_status(endpoint(two))
    assert (status.state, status.term) == (RaftState.CANDIDATE, 1)
    with pytest.raises(RefusedError, match="oned runs"):
        port.raft.ship_log(one, two, keep_list=True)


def test_a_listed_server_follows_without_an_election(lab, port, one, two):
    term = read_term(lab, one)
    assert lab.api.add_server(endpoint(one), two.name, endpoint(two)) == 1
    wait_following(lab, two)
    lab.write(one)
    lab.wait_for(lambda: not port.facts(two).has_no_voting_peers, "the zone's server list")
    assert port.raft.stored_zone(two) == port.raft.stored_zone(one)
    assert lab.read_unit(two) == {"active", "enabled"}
    assert [read_term(lab, host) for host in lab.hosts] == [term, term]


def test_a_server_that_follows_is_not_admitted_again(lab, port, one, two):
    with pytest.raises(StepFailedError, match="not ready to be admitted"):
        port.service.admit(two, term=read_term(lab, one))
    assert lab.read_unit(two) == {"active", "enabled"}


def test_foreseen_servers_become_known_only_in_their_term(lab, port, one, two):
    term = read_term(lab, one)
    leader, new, third = list_future(lab, term)
    assert port.facts(two).known_servers == frozenset()
    for _ in TWICE:
        port.raft.note_known(two, [leader, new, replace(third, foreseen_in=term + 1)])
        known = port.facts(two).known_servers
        assert known == {leader.known_as, lab.server(two).known_as, third.known_as}
    for _ in TWICE:
        port.raft.note_known(two, [third])
        port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
        assert port.facts(two).oned_active
        assert f"2@{lab.gone.address}" in port.facts(two).known_servers


def test_a_member_waits_in_its_own_term_and_keeps_its_server_list(lab, port, one, two):
    term, servers = read_term(lab, one), tuple(map(lab.server, lab.hosts))
    lab.configure(two, *servers)
    port.service.start_waiting(two, lab.server(two), term=1)
    port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
    facts = port.facts(two)
    assert (facts.waiting, facts.has_no_voting_peers) == (WaitingState.READY, False)
    assert facts.known_servers == {server.known_as for server in servers}
    assert port.raft.stored_zone(two).servers == servers
    port.service.admit(two, term=term)
    wait_following(lab, two)
    assert [read_term(lab, host) for host in lab.hosts] == [term, term]


# Stopping and starting


def test_a_stop_without_a_mask_leaves_the_unit_enabled(lab, port, two):
    for _ in TWICE:
        port.service.stop(two, mask=False, timeout_s=TIMEOUT_S)
        assert lab.read_unit(two) == {"enabled"}


def test_a_seed_disables_the_unit(lab, port, one, two):
    port.database.seed(one, [two], timeout_s=TIMEOUT_S)
    assert lab.read_unit(two) == set()


def test_a_leader_without_a_quorum_is_restarted_alone_with_its_log(lab, port, one):
    before, tables = port.raft.table_checksums(one)
    for _ in TWICE:
        port.service.restart_alone(one, lab.server(one))
    lab.wait_leading(one)
    lab.write(one)
    assert port.raft.stored_zone(one).servers == (lab.server(one),)
    assert port.facts(one).known_servers == {lab.server(one).known_as}
    assert lab.read_unit(one) == {"active", "enabled", "vip"}
    after = port.raft.log_position(one)
    assert after.last_applied == after.last_index > before.last_index
    assert port.raft.table_checksums(one)[1].keys() == tables.keys()


def test_shipping_replaces_the_server_list_unless_it_is_kept(lab, port, one, two):
    before = port.raft.log_position(two).last_applied
    assert port.raft.ship_log(one, two, up_to=before + 1, keep_list=True) == 1
    assert port.raft.stored_zone(two).servers == tuple(map(lab.server, lab.hosts))
    assert port.raft.ship_log(one, two) > 0
    assert port.raft.stored_zone(two).servers == (lab.server(one),)


def test_a_start_that_fails_or_takes_too_long_is_an_error(lab, port, two):
    with lab.broken_oned(two), pytest.raises(StepFailedError, match="exited during startup"):
        port.service.start(two, timeout_s=TIMEOUT_S)
    lab.wait_for(lambda: lab.read_unit(two) == {"enabled"}, "the end of the failed start")
    with lab.slow_oned(two):
        with pytest.raises(DeadlineError):
            port.service.start(two, timeout_s=1)
        assert lab.read_unit(two) == {"active", "enabled"}
        for _ in TWICE:
            port.service.stop(two, mask=True, timeout_s=TIMEOUT_S)
            assert lab.read_unit(two) == {"masked"}


def test_a_mask_lasts_until_the_next_start(lab, port, two):
    port.service.stop(two, mask=False, timeout_s=TIMEOUT_S)
    assert lab.read_unit(two) == {"masked"}
    start_outside(lab)
    port.service.wait_admissible(two, timeout_s=TIMEOUT_S)
    assert lab.read_unit(two) == {"active"}


def test_a_leader_that_keeps_its_virtual_ip_fails_the_stop_and_is_masked(lab, port, one, two):
    with lab.stuck(one):
        with pytest.raises(StepFailedError):
            port.service.stop(one, mask=True, timeout_s=TIMEOUT_S)
        assert lab.read_unit(one) >= {"masked", "vip"}
        with pytest.raises(StepFailedError):
            port.service.cut_off_leader(one, drain_s=0.0)
        with pytest.raises(StepFailedError):
            port.service.freeze(one, [two], drain_s=0.0)
        with pytest.raises(UnavailableError):
            port.service.freeze(one, [lab.gone], drain_s=0.0)
    lab.wait_frozen(two)
    lab.wait_for(lambda: port.facts(two).waiting is None, "the end of the waiting server")
    for _ in TWICE:
        port.service.cut_off_leader(one, drain_s=0.05)
        assert lab.read_unit(one) == {"masked"}


def test_a_freeze_stops_every_reachable_server(lab, port, one, two):
    port.service.start(one, timeout_s=TIMEOUT_S)
    lab.wait_leading(one)
    assert lab.read_unit(one) == {"active", "enabled", "vip"}
    with pytest.raises(UnavailableError):
        port.service.freeze(one, [lab.gone, two], drain_s=0.05)
    assert lab.read_unit(one) - {"active"} == {"masked"}
    with pytest.raises(UnavailableError):
        lab.api.raft_status(endpoint(one))
    port.service.freeze(one, [two], drain_s=0.05)
    for host in lab.hosts:
        lab.wait_frozen(host)


def test_a_restart_alone_does_not_wait_for_the_result(lab, port, two):
    with lab.broken_oned(two):
        port.service.restart_alone(two, lab.server(two))
        assert port.raft.stored_zone(two).servers == (lab.server(two),)
        assert not port.facts(two).oned_masked
