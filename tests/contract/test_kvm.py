"""What only hosts with libvirt do; test_platform.py has what all platforms do alike."""

import pytest
from tests.contract.kvm_lab import KvmLab, host, kvm_lab
from tests.contract.module_lab import programs

from onebaton.errors import StepFailedError, UnavailableError
from onebaton.model import NodeState

pytestmark = [pytest.mark.contract, pytest.mark.integration]


@pytest.fixture(scope="module")
def made_lab(tmp_path_factory):
    with kvm_lab(tmp_path_factory.mktemp("kvm")) as lab:
        yield lab


@pytest.fixture
def lab(made_lab: KvmLab):
    yield made_lab
    made_lab.clear()
    assert made_lab.leftovers() == []


def test_nodes_of_a_generation_are_on_different_hosts(lab: KvmLab):
    specs = [lab.spec(1), lab.spec(2)]
    lab.platform.apply(specs)
    assert [lab.host_of(spec.name) for spec in specs] == lab.hosts


def test_a_booting_node_is_reported_by_name_with_the_reason(lab: KvmLab, tmp_path):
    spec, reason = lab.spec(1), "error: Guest agent is not responding"
    lab.platform.apply([spec])
    (node,) = lab.platform.nodes()
    with (
        programs(tmp_path / "bin", {"virsh": f"#!/bin/sh\necho '{reason}' >&2\nexit 1\n"}),
        pytest.raises(UnavailableError, match=f"guest agent of {spec.name} ") as caught,
    ):
        lab.platform.host_key(node.instance)
    # The wait for a boot shows the last detail, for minutes.
    assert caught.value.details[-1] == reason


def test_a_machine_of_somebody_else_is_left_alone(lab: KvmLab):
    spec, (first, _) = lab.spec(1), lab.hosts
    theirs = lab.ask(first, "dumpxml", "test").replace("<name>test<", f"<name>{spec.name}<")
    file = lab.machines.with_name("theirs.xml")
    file.write_text(theirs.replace("6695eb01", "7795eb01"))
    lab.ask(first, "define", str(file))
    try:
        with pytest.raises(StepFailedError) as caught:
            lab.platform.apply([spec])
        assert any("is not this zone's" in line for line in caught.value.details)
        assert lab.platform.nodes() == ()
        lab.clear()
        assert lab.ask(first, "domuuid", spec.name).startswith("7795eb01")
    finally:
        lab.ask(first, "undefine", spec.name)


def test_nodes_of_a_silent_host_are_gone_only_when_it_is_given_up(lab: KvmLab, tmp_path):
    specs, first = [lab.spec(1), lab.spec(2)], lab.hosts[0]
    with host(tmp_path / "third") as third:
        platform = lab.new_platform(hosts=[first, third])
        platform.apply(specs)
        begun = platform.nodes()
    assert platform.nodes() == begun
    given_up = lab.new_platform(hosts=[first])
    assert [node.state for node in given_up.nodes()] == [NodeState.RUNNING, NodeState.VANISHED]
    given_up.apply(specs)
    assert [node.state for node in given_up.nodes()] == [NodeState.RUNNING] * 2
    assert given_up.nodes()[0] == begun[0]
    assert lab.host_of(specs[1].name) == first
