"""A single front-end is replaced by a cut-over, with or without Raft, for any schema."""

from dataclasses import replace
from unittest import mock

import pytest
from tests.fakes.simulated.cluster import SOLO, SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.cutover import accept_loss, go_on, moments
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import Tool

from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.upgrade.rollout.desired import CutoverOptions

SOLO_TO_THREE = Single()
ONE_TO_ONE = Single(is_solo=False, size=1, changes_schema=False)
CASES = (
    SOLO_TO_THREE,
    Single(size=1, method="offline"),
    Single(size=5, changes_schema=False),
    ONE_TO_ONE,
    Single(is_solo=False, size=3, method="offline", changes_schema=False),
)


@pytest.mark.parametrize("case", CASES, ids=str)
def test_nothing_is_lost(case: Single) -> None:
    cluster = case.build()
    images = cluster.machines[case.old].images
    let_happen(cluster, f"before freeze {case.old}", lambda: images.update(late="uploaded"))
    steps = Tool(cluster, case.goal).roll()
    assert steps[0].partition(":")[0] == ("assign-vip" if case.is_solo else "provision")
    assert "late" in images
    case.assert_served_by_the_new(cluster)
    assert Tool(cluster, case.goal).roll() == []


@pytest.mark.parametrize(
    "case", [SOLO_TO_THREE, Single(size=1, method="offline"), ONE_TO_ONE], ids=str
)
def test_killed_at_any_point_one_generation_serves(case: Single) -> None:
    first = case.build()
    for what, cluster in moments(first, Tool(first, case.goal).roll):
        if what.startswith("after"):
            assert len(go_on(cluster, case.goal)) <= 1, what
            case.assert_served_by_the_new(cluster)


def test_if_nobody_runs_it_again_the_old_front_end_returns_with_the_virtual_ip() -> None:
    cluster = SOLO_TO_THREE.build()
    assert let_die(cluster, Tool(cluster, SOLO_TO_THREE.goal).roll, "after freeze")
    before = len(cluster.acknowledged)
    cluster.clock.sleep(70.0)
    assert len(cluster.acknowledged) > before
    assert [name for name, machine in cluster.machines.items() if machine.holds_vip] == [SOLO]


@pytest.mark.parametrize("case", [SOLO_TO_THREE, ONE_TO_ONE], ids=str)
def test_rollback(case: Single) -> None:
    cluster = case.build()
    Tool(cluster, case.goal).roll()
    accept_loss(cluster, case.old)
    Tool(cluster, case.goal).rollback()
    case.assert_served_by_the_old(cluster)


def test_finalize_destroys_the_old_node_although_it_has_images() -> None:
    cluster = ONE_TO_ONE.build()
    Tool(cluster, ONE_TO_ONE.goal).roll()
    Tool(cluster, ONE_TO_ONE.goal).finalize()
    assert {name: m.images for name, m in cluster.machines.items()} == {
        "z-b1": {"disk": "as installed"}
    }


def test_abort_before_the_cut_removes_the_new_nodes() -> None:
    cluster = SOLO_TO_THREE.build()
    assert let_die(cluster, Tool(cluster, SOLO_TO_THREE.goal).roll, "before prime")
    Tool(cluster, SOLO_TO_THREE.goal).abort()
    assert [*cluster.machines] == [SOLO]
    SOLO_TO_THREE.assert_served_by_the_old(cluster)


def test_the_same_schema_has_to_be_rehearsed_too() -> None:
    cluster = ONE_TO_ONE.build()
    with pytest.raises(RefusedError) as refusal:
        Tool(cluster, replace(ONE_TO_ONE.goal, cut=CutoverOptions())).roll()
    assert "never rehearsed" in refusal.value.details[0]
    assert [*cluster.machines] == ["z-a1"]


def test_a_release_without_migrators_is_refused_before_anything_changes() -> None:
    cluster = SOLO_TO_THREE.build()
    cluster.machines[SOLO].package_version = "5.12.0"
    with pytest.raises(RefusedError) as refusal:
        Tool(cluster, SOLO_TO_THREE.goal).roll()
    assert "5.12.0" in refusal.value.details[0]
    assert [(name, m.holds_vip) for name, m in cluster.machines.items()] == [(SOLO, False)]


def test_images_that_change_too_fast_stop_it_before_the_downtime() -> None:
    cluster = SOLO_TO_THREE.build()
    images, cluster.disks.size_kib = cluster.machines[SOLO].images, 2 << 20
    cluster.at_point = lambda _what: images.update(disk=images["disk"] + ".")
    with pytest.raises(RefusedError, match="change too fast"):
        Tool(cluster, SOLO_TO_THREE.goal).roll()
    SOLO_TO_THREE.assert_served_by_the_old(cluster)


def test_a_last_copy_that_exceeds_the_downtime_rolls_the_cut_back() -> None:
    cluster = SOLO_TO_THREE.build()
    images, cluster.disks.copy_s = cluster.machines[SOLO].images, 61.0
    let_happen(cluster, f"before freeze {SOLO}", lambda: images.update(late="uploaded"))
    with pytest.raises(StepFailedError, match="was rolled back"):
        Tool(cluster, SOLO_TO_THREE.goal).roll()
    SOLO_TO_THREE.assert_served_by_the_old(cluster)


def test_an_agent_that_would_report_to_the_old_address_stops_it_before_the_downtime() -> None:
    cluster = SOLO_TO_THREE.build()
    cluster.standby.faults.agents = ("kvm3",)
    with pytest.raises(RefusedError, match="kvm3"):
        Tool(cluster, SOLO_TO_THREE.goal).roll()
    SOLO_TO_THREE.assert_served_by_the_old(cluster)


def watch_routes(cluster: SimulatedCluster) -> list[tuple[str, bool, list[str]]]:
    """Each route of the platform: its target, whether it is a rollback, and the VIP's holders."""
    routes = []

    def route(_vip: str, address: str, is_rollback: bool) -> bool:
        holders = [name for name, machine in cluster.machines.items() if machine.holds_vip]
        routes.append((address, is_rollback, holders))
        return True

    cluster.platform.on_route = route
    return routes


def test_the_platform_routes_the_virtual_ip_first_and_again_in_a_rollback() -> None:
    cluster = SOLO_TO_THREE.build()
    routes = watch_routes(cluster)
    Tool(cluster, SOLO_TO_THREE.goal).roll()
    assert routes == [(SOLO, False, []), (SOLO, False, [SOLO])]
    Tool(cluster, SOLO_TO_THREE.goal).rollback()
    # When the held server has been released, and again when all old servers are started.
    assert routes[2:] == [(SOLO, True, [SOLO])] * 2


def test_a_rollback_whose_route_failed_is_resumed() -> None:
    def fail(*_: object) -> bool:
        raise UnavailableError("EC2 does not answer")

    cluster = SOLO_TO_THREE.build()
    Tool(cluster, SOLO_TO_THREE.goal).roll()
    cluster.platform.on_route = fail
    with pytest.raises(UnavailableError):
        Tool(cluster, SOLO_TO_THREE.goal).rollback()
    routes = watch_routes(cluster)
    Tool(cluster, SOLO_TO_THREE.goal).rollback()
    assert routes == [(SOLO, True, [SOLO])]
    assert cluster.cutover_note.record is None


def test_servers_with_raft_are_left_to_their_hooks() -> None:
    cluster = ONE_TO_ONE.build()
    routes = watch_routes(cluster)
    Tool(cluster, ONE_TO_ONE.goal).roll()
    accept_loss(cluster, ONE_TO_ONE.old)
    Tool(cluster, ONE_TO_ONE.goal).rollback()
    assert routes == []


def test_a_front_end_that_is_a_hypervisor_is_registered_by_its_address_first() -> None:
    cluster = SOLO_TO_THREE.build()
    cluster.machines[SOLO].bound_objects = ("host:0", "datastore:1")
    steps = Tool(cluster, SOLO_TO_THREE.goal).roll()
    assert steps[0] == f"keep-hypervisor:{SOLO}"
    assert cluster.machines[SOLO].bound_objects == ()
    SOLO_TO_THREE.assert_served_by_the_new(cluster)


def test_the_network_is_kept_if_all_nodes_are_off() -> None:
    cluster = SOLO_TO_THREE.build()
    assert let_die(cluster, Tool(cluster, SOLO_TO_THREE.goal).roll, "before prime")
    for node in cluster.platform.nodes():
        cluster.switch_off(node.spec.name)
    with mock.patch.object(cluster.platform, "apply", wraps=cluster.platform.apply) as apply:
        Tool(cluster, SOLO_TO_THREE.goal).roll()
    assert [len(call.args[0]) for call in apply.call_args_list] == [3]


@pytest.mark.parametrize(
    ("killed", "commands"),
    [
        ("before prime", "abort"),
        ("before prime", "roll"),
        (f"after freeze {SOLO}", "roll"),
        (f"after freeze {SOLO}", "rollback"),
        ("before mark complete", "roll finalize"),
    ],
)
def test_the_change_log_is_removed_even_without_its_setting(killed: str, commands: str) -> None:
    cluster = SOLO_TO_THREE.build()
    assert let_die(cluster, Tool(cluster, SOLO_TO_THREE.goal, tracks_changes=True).roll, killed)
    assert cluster.standby.has_change_log
    for command in commands.split():
        getattr(Tool(cluster, SOLO_TO_THREE.goal), command)()
    assert not cluster.standby.has_change_log


def test_there_is_no_change_log_without_its_setting() -> None:
    cluster = SOLO_TO_THREE.build()
    assert let_die(cluster, Tool(cluster, SOLO_TO_THREE.goal).roll, "before prime")
    assert not cluster.standby.has_change_log
