"""What is recorded, what is there, and what lies between, on podman."""

from collections.abc import Sequence
from dataclasses import replace
from ipaddress import IPv4Network

import pytest

from onebaton.core.errors import ConfigError, RefusedError
from onebaton.core.model.node import NodeSpec, NodeState
from onebaton.machines.platform.nodes import Difference, Inventory, difference
from onebaton.machines.platform.podman import adapter as podman
from onebaton.machines.platform.podman import inventory as podman_inventory
from onebaton.machines.platform.podman.adapter import DesiredNetwork
from onebaton.machines.platform.podman.inventory import Container, PodmanNetwork
from onebaton.machines.platform.terraform import Resource

SUBNET = IPv4Network("10.0.0.0/24")
OURS = {"onebaton.cluster": "lab"}


def spec(name: str, host: int = 11) -> NodeSpec:
    return NodeSpec(name, f"10.0.0.{host}", "image:1", "sha256:1", "a")


def container(of: NodeSpec, instance: str, state: str = "running") -> Container:
    labels = {
        **OURS,
        "onebaton.node": of.name,
        "onebaton.instance": instance,
        "onebaton.address": of.address,
        "onebaton.generation": of.generation,
        "onebaton.image": of.image,
        "onebaton.image-digest": of.image_digest,
    }
    return Container(f"id-{of.name}", of.name, state, labels, ("onebaton-lab",))


def record(of: NodeSpec, instance: str, *, sound: bool = True) -> Resource:
    given = {
        "name": of.name,
        "address": of.address,
        "image": of.image,
        "image_digest": of.image_digest,
        "generation": of.generation,
    }
    return Resource(
        address(of.name),
        {"id": instance, "input": {"value": given, "type": "…"}},
        tainted=not sound,
    )


def address(name: str) -> str:
    return f'terraform_data.node["{name}"]'


def holding(
    records: Sequence[Resource] = (),
    containers: Sequence[Container] = (),
    networks: Sequence[PodmanNetwork] = (),
) -> Inventory:
    return podman_inventory.take_inventory(records, containers, networks, cluster="lab")


def to_do(world: Inventory, *desired: NodeSpec) -> Difference:
    return difference(world, desired, {})


N1, N2 = spec("n1"), spec("n2", 12)


def test_nothing_to_do_where_everything_is_as_desired():
    world = holding([record(N1, "i1")], [container(N1, "i1")])
    todo = to_do(world, N1)
    assert todo.lines() == ()
    assert todo.expected() == {}
    assert [node.state for node in world.nodes()] == [NodeState.RUNNING]


def test_creates_what_is_not_there_and_destroys_what_is_not_desired():
    world = holding([record(N1, "i1")], [container(N1, "i1")])
    todo = to_do(world, N2)
    assert todo.expected() == {"n1": frozenset({"delete"}), "n2": frozenset({"create"})}
    assert world.leftovers == {}


def test_a_recorded_node_without_a_container_has_vanished():
    world = holding([record(N1, "i1")])
    assert [node.state for node in world.nodes()] == [NodeState.VANISHED]
    assert set(to_do(world, N1).replace) == {"n1"}


def test_a_node_whose_creation_failed_is_not_there_whatever_podman_shows():
    world = holding([record(N1, "i1", sound=False)], [container(N1, "i1")])
    assert [node.state for node in world.nodes()] == [NodeState.VANISHED]
    assert to_do(world, N1).replace == {"n1": "its creation had failed"}
    assert to_do(world).destroy == ("n1",)
    # Terraform runs nothing for the removal of what it could not make.
    assert world.leftovers == {"n1": "id-n1"}


def test_a_running_container_without_a_record_is_imported_and_kept():
    world = holding([], [container(N1, "i1")])
    todo = to_do(world, N1)
    assert todo.adopt == ("n1",)
    assert todo.expected() == {}
    assert world.unrecorded("n1") == {address("n1"): "i1"}


def test_a_running_container_wins_over_a_record_of_an_earlier_one():
    world = holding([record(N1, "i0")], [container(N1, "i1")])
    assert world.nodes()[0].instance == "i1"
    assert to_do(world, N1).adopt == ("n1",)
    assert world.recorded[address("n1")].values["id"] == "i0"


def test_a_container_that_never_started_is_not_kept():
    world = holding([], [container(N1, "i1", "created")])
    assert [node.state for node in world.nodes()] == [NodeState.STOPPED]
    todo = to_do(world, N1)
    assert todo.adopt == ()
    assert todo.replace == {"n1": "its creation had failed"}
    # Terraform does not know it.
    assert todo.expected() == {"n1": frozenset({"create"})}
    assert world.leftovers == {"n1": "id-n1"}


def test_an_unrecorded_container_of_another_kind_is_imported_and_replaced():
    other = replace(N1, image_digest="sha256:2")
    todo = to_do(holding([], [container(other, "i1")]), N1)
    assert todo.adopt == ("n1",)
    assert todo.replace == {"n1": "its specification changed"}


def test_an_unrecorded_container_that_is_not_desired_is_imported_and_goes():
    world = holding([], [container(N1, "i1", "exited")])
    assert [node.state for node in world.nodes()] == [NodeState.STOPPED]
    todo = to_do(world)
    assert (todo.adopt, todo.destroy) == (("n1",), ("n1",))


def test_another_specification_under_the_same_name_is_another_machine():
    world = holding([record(N1, "i1")], [container(N1, "i1")])
    todo = to_do(world, replace(N1, generation="b"))
    assert todo.expected() == {"n1": frozenset({"delete", "create"})}
    assert todo.made == {"n1"}


def test_the_network_goes_with_the_last_node():
    network = PodmanNetwork("onebaton-lab", "br0", (SUBNET,), OURS)
    world = holding(networks=[network])
    assert to_do(world).lines() == ("remove network onebaton-lab",)
    assert to_do(world, N1).remove == ()


def test_a_recorded_network_that_is_gone_is_re_created():
    recorded = Resource("terraform_data.network[0]", {"id": "i0"})
    assert holding([recorded]).missing == (recorded.address,)
    assert holding([replace(recorded, tainted=True)]).missing == ()
    # It has the name, and not the label.
    theirs = PodmanNetwork("onebaton-lab", "br0", (SUBNET,), {})
    assert holding([recorded], networks=[theirs]).missing == (recorded.address,)


def test_joins_state_and_containers_by_label():
    never_completed = Resource(address("n3"), {"id": "i3", "input": None})
    world = holding(
        [record(N1, "i1"), record(N2, "i2", sound=False), never_completed],
        [container(N1, "i1"), Container("x", "n2", "running", {}, ())],
    )
    assert world.machines["n1"].node.spec == N1
    assert set(world.machines) == {"n1"}
    assert [(node.spec, node.instance) for node in world.lost.values()] == [(N2, "i2")]
    assert to_do(world, N1, N2).destroy == ("n3",)
    # Where its container lives, it is imported again.
    alive = holding([never_completed], [container(spec("n3"), "i3")])
    assert to_do(alive, spec("n3")).adopt == ("n3",)


def test_reads_podmans_lists():
    (found,) = podman_inventory.parse_containers(
        '[{"Id": "x", "Names": ["n1"], "State": "running", "Labels": null, "Networks": null}]'
    )
    assert found == Container("x", "n1", "running", {}, ())
    assert podman_inventory.parse_containers("") == podman_inventory.parse_containers("null") == ()
    (network,) = podman_inventory.parse_networks(
        '[{"name": "n", "network_interface": "br0", "labels": {"a": "b"},'
        ' "subnets": [{"subnet": "10.0.0.0/24"}, {"subnet": "fd00::/64"}]}]'
    )
    assert network == PodmanNetwork("n", "br0", (SUBNET,), {"a": "b"})


def test_reads_routes_without_the_default_one():
    text = (
        "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n"
        "eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
        "br0\t004D590A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n"
    )
    assert podman.parse_routes(text) == (("br0", IPv4Network("10.89.77.0/24")),)


@pytest.mark.parametrize("host", [0, 1, 255])
def test_reserved_addresses_are_refused(host: int):
    with pytest.raises(ConfigError):
        podman.check_addresses([spec("n1", host)], SUBNET)


def test_all_wrong_addresses_are_reported_at_once():
    outside = replace(spec("n3"), address="10.0.1.5")
    with pytest.raises(ConfigError) as caught:
        podman.check_addresses([N1, replace(N2, address=N1.address), outside], SUBNET)
    assert [line.split(":")[0] for line in caught.value.details] == ["n2", "n3"]
    podman.check_addresses([N1, N2], SUBNET)


def network_check(
    networks: list[PodmanNetwork], *routes: tuple[str, str], has_nodes: bool = False
) -> None:
    DesiredNetwork("lab", SUBNET).check(
        networks,
        [(interface, IPv4Network(route)) for interface, route in routes],
        has_nodes=has_nodes,
    )


def test_a_free_subnet_is_taken():
    other = PodmanNetwork("podman", "br0", (IPv4Network("10.88.0.0/16"),), {})
    network_check([other], ("eth0", "192.0.2.0/24"), ("br0", "10.88.0.0/16"))


@pytest.mark.parametrize(
    "other",
    [
        PodmanNetwork("other", "br0", (IPv4Network("10.0.0.128/25"),), {}),
        PodmanNetwork("onebaton-lab", "br0", (IPv4Network("10.9.0.0/24"),), {}),
    ],
    ids=["overlap", "name"],
)
def test_foreign_networks_are_refused(other: PodmanNetwork):
    with pytest.raises(RefusedError, match=other.name):
        network_check([other])


def test_a_route_of_this_machine_is_refused():
    with pytest.raises(RefusedError, match="eth0"):
        network_check([], ("eth0", "10.0.0.0/16"))


def test_our_own_network_is_no_conflict():
    network = PodmanNetwork("onebaton-lab", "br0", (SUBNET,), OURS)
    network_check([network], ("br0", "10.0.0.0/24"), has_nodes=True)


def test_our_network_with_another_subnet_is_refused_while_it_has_nodes():
    network = PodmanNetwork("onebaton-lab", "br0", (IPv4Network("10.9.0.0/24"),), OURS)
    with pytest.raises(RefusedError, match="different subnet"):
        network_check([network], has_nodes=True)
    network_check([network])


def test_a_clones_network_has_no_egress():
    network = PodmanNetwork("onebaton-lab", "br0", (SUBNET,), OURS)
    fenced = DesiredNetwork("lab", SUBNET, fenced=True)
    with pytest.raises(RefusedError, match="egress"):
        fenced.check([network], [], has_nodes=True)
    fenced.check([replace(network, internal=True)], [], has_nodes=True)
