"""The doctor's verdicts on the hosts of virtual machines."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.examiner import HOOK, VIP
from tests.fakes.planned.zone import zone

from onebaton.checks.health import host_checks
from onebaton.checks.health.check import Check, DoctorInputs
from onebaton.checks.health.checkup import Checkup
from onebaton.checks.health.doctor import list_plan_warnings
from onebaton.core.model.finding import Verdict
from onebaton.core.model.hosts import Placement, Requirement
from onebaton.core.model.survey import CloudSurvey, HostMemory
from onebaton.upgrade.rollout.situation import Situation

OK, W, B = Verdict.OK, Verdict.WARNING, Verdict.BLOCKER
CHECKS = [value for value in vars(host_checks).values() if isinstance(value, Check)]


def case(*hosts: str, memory=(), problems=(), hostnames=None) -> DoctorInputs:
    """A zone whose desired nodes are on these hosts."""
    goal = desired(len(hosts) or 3)
    situation = Situation(goal, zone(goal).observe())
    host_of = {spec.name: host for spec, host in zip(situation.targets, hosts, strict=False)}
    hostnames = hostnames or {host: host for host in hosts}
    placement = Placement(host_of, tuple(host_of), hostnames, 4096, problems)
    checkup = Checkup(2.0, {}, {}, None, survey=CloudSurvey(memory=memory))
    return DoctorInputs(situation, checkup, VIP.address, HOOK, placement=placement)


def problems_of(inputs: DoctorInputs) -> list[tuple[str, Verdict, bool]]:
    rows = (row for check in CHECKS for row in check.diagnose(inputs))
    return [(row.check, row.verdict, row.blocks) for row in rows if row.verdict is not OK]


def test_a_platform_without_hosts_has_no_rows():
    assert [row for check in CHECKS for row in check.diagnose(case())] == []


@pytest.mark.parametrize("requirement", Requirement)
@pytest.mark.parametrize("blocks", [True, False])
def test_each_problem_of_a_host_has_one_check(requirement, blocks):
    problem = requirement.unmet("id", "what", "evidence", "remedy", blocks=blocks)
    inputs = case("a", "b", "c", problems=(problem,))
    placement = replace(inputs.placement, has_containers=requirement is not Requirement.KVM)
    assert problems_of(replace(inputs, placement=placement)) == [
        (f"host-{requirement}", B if blocks else W, blocks)
    ]


@pytest.mark.parametrize(
    ("hosts", "is_at_risk"),
    [("a", False), ("abc", False), ("aabbc", False), ("aaa", True), ("aba", True), ("aaabc", True)],
)
def test_a_host_with_a_majority_of_the_voters_is_a_warning(hosts, is_at_risk):
    inputs = case(*hosts)
    assert problems_of(inputs) == [("host-spread", W, False)] * is_at_risk
    assert len(list_plan_warnings(inputs)) == is_at_risk


@pytest.mark.parametrize(
    ("host", "hypervisor", "verdicts"),
    [
        ("kvm1", HostMemory("kvm1", "", 4095), [W]),
        ("kvm1", HostMemory("kvm1", "", 4096), [OK]),
        ("kvm1.example.org", HostMemory("kvm1", "", 0), [W]),
        ("10.0.0.31", HostMemory("storage-name", "own.example.org", 0), [W]),
        ("kvm1", HostMemory("kvm10", "kvm10", 0), []),
        ("10.0.0.31", HostMemory("10.0.0.3", "", 0), []),
    ],
)
def test_memory_must_be_reserved_on_hosts_that_opennebula_knows(host, hypervisor, verdicts):
    inputs = case(host, memory=(hypervisor,), hostnames={host: "own"})
    assert [row.verdict for row in host_checks.reserved_memory.diagnose(inputs)] == verdicts


@pytest.mark.parametrize("has_containers", [True, False])
def test_a_datastore_on_a_san_blocks_only_containers(has_containers):
    inputs, problem = case("a", "b", "c"), Requirement.MOUNTS.unmet("datastore-lvm", "", "", "")
    inputs = replace(
        inputs,
        checkup=replace(inputs.checkup, survey=CloudSurvey(container_obstacles=(problem,))),
        placement=replace(inputs.placement, has_containers=has_containers),
    )
    assert problems_of(inputs) == [("host-mounts", B, True)] * has_containers
