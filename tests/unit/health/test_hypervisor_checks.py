"""Hypervisors and drivers against a release: the table, the verdicts and the report's notes."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, image
from tests.fakes.examiner import HOOK, VIP
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.planned.zone import zone

from onebaton.checks.health import hypervisor_checks
from onebaton.checks.health.check import Check, Diagnosis, DoctorInputs
from onebaton.checks.health.checkup import Checkup
from onebaton.checks.health.evidence import abridge
from onebaton.checks.health.hypervisor_checks import list_remaining_work
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import Verdict
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.survey import CloudSurvey, DriverUser, HostSoftware
from onebaton.core.series.catalogue import find_systems
from onebaton.upgrade.rollout.desired import CutoverOptions
from onebaton.upgrade.rollout.situation import Situation

OK, W, B, U = Verdict.OK, Verdict.WARNING, Verdict.BLOCKER, Verdict.UNKNOWN
DRIVERS = hypervisor_checks.removed_drivers
SYSTEMS, PACKAGES = hypervisor_checks.hypervisor_systems, hypervisor_checks.node_packages


def judge(
    check: Check,
    survey: CloudSurvey,
    target: str = "7.4.0",
    *,
    running: str = "6.10.0",
    accepted: tuple[str, ...] = (),
    dropped: tuple[str, ...] = (),
) -> list[Diagnosis]:
    world = zone(desired(3)).observe()
    members = (replace(m, facts=replace(m.facts, package_version=running)) for m in world.members)
    goal = desired(3, of=image(target), cut=CutoverOptions(accepted=AcceptedLosses.parse(accepted)))
    situation = Situation(goal, replace(world, members=tuple(members)))
    checkup = Checkup(2.0, {}, {}, None, survey=survey)
    return [*check.diagnose(DoctorInputs(situation, checkup, VIP.address, HOOK, dropped=dropped))]


def verdicts(rows: list[Diagnosis]) -> list[Verdict]:
    assert [row.blocks for row in rows] == [row.verdict is B for row in rows]
    return [row.verdict for row in rows]


def user(kind: str, driver: str, *, is_idle: bool = False) -> DriverUser:
    return DriverUser(kind, f"my-{kind}", frozenset({driver}), is_idle)


@pytest.mark.parametrize(
    ("system", "target", "verdict"),
    [
        ("debian 11", "6.10.0.1", OK),
        ("debian 11", "7.2.0", W),
        ("debian 13", "7.0.1", W),
        ("debian 13", "7.0.2", OK),
        ("debian 13", "7.0.9", OK),
        ("almalinux 9.4", "7.4.1", OK),
        ("rhel 8.10", "7.4.0", W),
        ("ubuntu 24.10", "7.4.0", W),
        ("centos 7", "6.10.5", W),
        ("ubuntu 22.04", "7.4.0", W),
        ("rocky 9.4", "7.2.0", U),
        ("rocky 9.4", "7.4.0", Verdict.OK),
        ("debian", "7.4.0", U),
        ("debian 13", "7.8.0", U),
        ("debian 11", "6.8.0", U),
    ],
)
def test_systems(system, target, verdict):
    assert verdicts(judge(SYSTEMS, survey_of(kvm1=software(system)), target)) == [verdict]


@pytest.mark.parametrize("release", ["6.10.0", "7.0.0", "7.0.1", "7.0.2", "7.2.0", "7.4.0"])
def test_each_entry_of_the_table_can_be_read(release):
    assert find_systems(release).supports("debian", "12")


@pytest.mark.parametrize(
    ("installed", "target", "verdict"),
    [
        ("6.10.0", "7.4.0", W),
        ("6.8.0", "6.10.0", W),
        ("6.10.0", "6.10.5", W),
        ("", "7.4.0", W),
        ("7.4.0", "7.4.0", OK),
        ("7.4.1", "7.4.0", OK),
    ],
)
def test_packages(installed, target, verdict):
    assert verdicts(judge(PACKAGES, survey_of(kvm1=software(node=installed)), target)) == [verdict]


def test_a_front_end_that_is_a_hypervisor_keeps_its_packages_for_a_rollback():
    node = (("opennebula-node-kvm", "6.10.0"),)
    hosts = {
        "kvm1": replace(software(), packages=node),
        "one": replace(software(), packages=(("opennebula", "6.10.0"), *node)),
    }
    rows = judge(PACKAGES, survey_of(**hosts))
    assert {row.evidence: "finalize" in row.way_out for row in rows} == {
        "on kvm1": False,
        "on one": True,
    }


def test_the_package_follows_from_the_driver_and_a_removed_driver_has_none():
    installed = HostSoftware("debian", "12", "apt", (("opennebula-node-lxc", "7.4.0"),))
    for driver, expected in (("lxc", [OK]), ("qemu", [W]), ("lxd", [])):
        survey = CloudSurvey((user("host", driver),), (("my-host", installed),))
        assert verdicts(judge(PACKAGES, survey)) == expected


@pytest.mark.parametrize(
    ("found", "running", "target", "verdict"),
    [
        (user("host", "lxd"), "6.0.0.3", "6.10.0", B),
        (user("host", "firecracker"), "6.8.0", "7.4.0", B),
        (user("datastore", "vcenter"), "6.10.0", "7.0.0", B),
        (user("network", "ebtables"), "6.10.0", "7.4.0", B),
        (user("network", "ebtables", is_idle=True), "6.10.0", "7.4.0", W),
        (user("host", "lxd"), "6.10.0", "7.4.0", W),
        (user("host", "vcenter"), "6.8.0", "6.10.5", OK),
        (user("datastore", "one"), "6.10.0", "7.4.0", OK),
        (user("datastore", "linstor"), "6.10.0", "7.4.0", OK),
    ],
)
def test_drivers(found, running, target, verdict):
    assert verdicts(judge(DRIVERS, survey_of(found), target, running=running)) == [verdict]


def test_each_driver_is_accepted_by_its_name():
    survey = survey_of(user("host", "vcenter"), user("datastore", "vcenter"), user("host", "ec2"))
    assert verdicts(judge(DRIVERS, survey)) == [B, B]
    assert verdicts(judge(DRIVERS, survey, accepted=("removed-driver:vcenter",))) == [W, B]
    assert verdicts(judge(DRIVERS, survey, dropped=("removed-driver:ec2",))) == [B, W]


def test_500_hosts_give_one_note_for_each_task():
    kinds = (
        software("debian 11", "6.4.0"),
        software("almalinux 9.4", "6.10.0", "dnf"),
        software("debian 13", "7.4.0"),
        Unknown("Connection refused"),
    )
    survey = survey_of(**{f"kvm{n + 1}": kinds[n // 125] for n in range(500)})
    system, apt, dnf, unreached = list_remaining_work(survey, "7.4.0")
    assert "kvm[1-125]" in system
    assert "apt-get install --only-upgrade opennebula-node-kvm" in apt
    assert "kvm[126-250]" in dnf
    assert "dnf upgrade --refresh opennebula-node-kvm" in dnf
    assert "kvm[376-500]" in unreached


def test_nothing_remains_on_current_hosts():
    assert list_remaining_work(survey_of(kvm1=software(node="7.4.0")), "7.4.0") == ()
    assert list_remaining_work(CloudSurvey(), "7.6.0") == ()


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ("kvm10 kvm9 kvm12 spare", "kvm[9-10], kvm12, spare"),
        ("h08.lan h09.lan h10.lan h11.dmz", "h11.dmz, h[08-10].lan"),
        ("10.0.0.1 10.0.0.2 10.0.1.3", "10.0.0.[1-2], 10.0.1.3"),
        ("h1 h02 h", "h, h1, h02"),
        (" ".join("abcdefghijklmn"), "a, b, c, d, e, f, g, h, i, j, k, l and 2 more"),
    ],
)
def test_names_are_abridged(names, expected):
    assert abridge(names.split()) == expected
