"""Every check of the doctor: passing, failing and unknown."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

import pytest
from tests.cases import read_case
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired, image, rehearsed
from tests.fakes.examiner import HOOK, VIP, sound
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.planned.machine import Machine
from tests.fakes.planned.seen import SeenZone
from tests.fakes.planned.zone import zone

from onebaton.checks.health import host_checks
from onebaton.checks.health.check import Diagnosis, DoctorInputs
from onebaton.checks.health.checkup import Checkup, Reading
from onebaton.checks.health.doctor import CHECKS, diagnose
from onebaton.checks.health.fault_search import Impact, search_faults
from onebaton.core.model.facts import (
    ConfigChange,
    Examination,
    RaftHook,
    ServedCertificate,
    Undecided,
    Unknown,
)
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeSpec
from onebaton.core.model.references import Reference
from onebaton.core.model.survey import CloudSurvey, DriverUser
from onebaton.core.model.world import Health, World
from onebaton.core.model.zone import RaftState, Transient, Transients
from onebaton.core.views import TableRow
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.desired import CutoverOptions, Replacement
from onebaton.upgrade.rollout.gates import GATES, same_schema
from onebaton.upgrade.rollout.progress import AT_REST, PendingChanges
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.join import Join

NOTHING_IN_FLIGHT = Transients((), 12, complete=True)
ONE_HOST = survey_of(kvm1=software())
B, W, U = Verdict.BLOCKER, Verdict.WARNING, Verdict.UNKNOWN


@dataclass
class Patient(SeenZone):
    """A zone that the tests break: z-a1 (server 0) leads, z-a2 and z-a3 follow."""

    machines: dict[str, Examination | Unknown]
    readings: dict[int, Reading]
    transients: Transients | None = NOTHING_IN_FLIGHT
    baked: bool = True
    under_way: PendingChanges = AT_REST
    changes: tuple[ConfigChange, ...] | Unknown = ()
    undecided: tuple[Undecided, ...] = ()
    survey: CloudSurvey | Unknown = ONE_HOST
    host_findings: tuple[Finding, ...] | None = ()
    stranded: tuple[str, ...] | Unknown = ()
    files: tuple[Finding, ...] | Unknown = ()
    rollback_obstacles: tuple[Finding, ...] | None = None
    plan_refusals: tuple[Finding, ...] = ()
    certificate_days: float = 30.0
    faults: tuple[Impact, ...] = ()

    def machine(self, name: str, **changes: object) -> None:
        """Change what is found on a machine."""
        self.machines[name] = replace(self.machines[name], **changes)

    def hook(self, name: str, **changes: object) -> None:
        """Change the leader's hook of a machine."""
        leader, follower = self.machines[name].hooks
        self.machine(name, hooks=(replace(leader, **changes), follower))

    def settings(self, **changes: object) -> None:
        """Change the settings that the leader reports."""
        self.lab.settings = replace(self.lab.settings, **changes)

    def diagnose(self) -> tuple[Diagnosis, ...]:
        return diagnose(self.inputs())

    def inputs(self) -> DoctorInputs:
        until = self.certificate_days * 86400
        served = ServedCertificate(443, "nginx.service", "cloud", 1, until - 90 * 86400, until)
        checkup = Checkup(
            6.0, self.machines, self.readings, self.transients, self.changes, self.undecided
        )
        checkup = replace(
            checkup,
            survey=self.survey,
            stranded=self.stranded,
            files=self.files,
            faults=self.faults,
            rollback_obstacles=self.rollback_obstacles,
            certificates={"z-a1": [served]},
        )
        situation = Situation(self.lab.desired, self.world)
        return DoctorInputs(
            situation,
            checkup,
            VIP.address,
            HOOK,
            self.baked,
            self.under_way,
            plan_refusals=self.plan_refusals,
            host_findings=self.host_findings,
        )


def healthy() -> Patient:
    lab = zone(desired(3))
    return Patient(
        lab,
        {f"z-a{place}": sound() for place in (1, 2, 3)},
        {server: Reading(lab.term, (0, 1, 2), "6.10.0") for server in (0, 1, 2)},
    )


#: test_host_checks.py has the others, which say nothing on a platform without hosts.
OWN_CHECKS = [check for check in CHECKS if check not in vars(host_checks).values()]


def test_a_healthy_zone_is_ok_in_every_check_and_shows_what_was_seen():
    found = healthy().diagnose()
    assert [one for one in found if one.verdict is not Verdict.OK] == []
    assert [one.check for one in found] == [check.id for check in OWN_CHECKS]
    assert not any(one.blocks for one in found)
    assert all(one.evidence and one.why and not one.way_out for one in found)


def no_leader(p: Patient) -> None:
    p.lab.leader = None


def two_leaders(p: Patient) -> None:
    p.part("raft", 1, state=RaftState.LEADER)


def two_down(p: Patient) -> None:
    p.lab.named("z-a2").oned = p.lab.named("z-a3").oned = False


def one_down(p: Patient) -> None:
    p.lab.named("z-a2").oned = False


def lags(p: Patient) -> None:
    p.lab.named("z-a2").index -= 60


def silent(p: Patient) -> None:
    p.member(1, raft=None, lag=None, health=Health.UNKNOWN)


def term_rises(p: Patient) -> None:
    p.readings[2] = Reading(p.lab.term + 4, (0, 1, 2), "6.10.0")


def terms_differ(p: Patient) -> None:
    p.part("raft", 1, term=2)
    p.readings[1] = Reading(2, (0, 1, 2), "6.10.0")


def not_asked_twice(p: Patient) -> None:
    del p.readings[1]


def other_view(p: Patient) -> None:
    p.readings[1] = Reading(p.lab.term, (0, 1), "6.10.0")


def forwards_nothing(p: Patient) -> None:
    p.readings[1] = Reading(p.lab.term, (0, 1, 2), None)


def changed(conflict: str) -> Callable[[Patient], None]:
    def change(p: Patient) -> None:
        p.changes = (ConfigChange("/etc/one/auth/ldap_auth.conf", "changed", conflict),)

    return change


def serving(*, days_left: float) -> Callable[[Patient], None]:
    return lambda p: setattr(p, "certificate_days", days_left)


def added(*, foreign: bool = False, **more: object) -> Callable[[Patient], None]:
    def add(p: Patient) -> None:
        p.undecided = (Undecided("/etc/cron.d/purge", "added file", ("z-a2",), "baked", **more),)
        if foreign:
            foreign_hook(p)

    return add


def other_secret(p: Patient) -> None:
    says_a2(secret_digest="another")(p)
    p.machine("z-a2", secret_files={"onegate_auth": "x"})


def unread(p: Patient) -> None:
    p.changes = Unknown("no answer")


def leader_says(version: str) -> Callable[[Patient], None]:
    return lambda p: p.readings.update({0: Reading(p.lab.term, (0, 1, 2), version)})


def stray(p: Patient) -> None:
    spec = NodeSpec("z-b1", "10.0.0.21", "old", "sha256:old", "b")
    p.lab.machines["10.0.0.21"] = Machine("z-b1", "10.0.0.21", "6.10.0", spec, oned=True)


def unseen_node(p: Patient) -> None:
    stray(p)
    p.lab.machines["10.0.0.21"].oned = p.lab.machines["10.0.0.21"].ssh = False


def vip_twice(p: Patient) -> None:
    p.lab.named("z-a2").vip = True


def vip_of_a_follower(p: Patient) -> None:
    p.lab.named("z-a1").vip, p.lab.named("z-a2").vip = False, True


def passed_over(p: Patient) -> None:
    p.lab.named("z-a2").passed_over = 7


def no_vip(p: Patient) -> None:
    p.lab.named("z-a1").vip = False


def no_ssh(p: Patient) -> None:
    p.lab.named("z-a2").ssh = False
    p.machines["z-a2"] = Unknown("z-a2 does not answer over ssh")


def no_image(p: Patient) -> None:
    p.baked = False


def other_schema_wanted(p: Patient) -> None:
    p.lab.desired = desired(of=image("7.0.2", schema=Schema("7.0.0", "7.0.0")))


def older_wanted(p: Patient) -> None:
    p.lab.desired = desired(of=image("6.8.0", schema=Schema("6.8.0", "6.8.0")))


def unknown_series(p: Patient) -> None:
    p.lab.desired = replace(p.lab.desired, image=replace(p.lab.desired.image, version="9.0.0"))


def revoked(p: Patient) -> None:
    p.lab.desired = replace(p.lab.desired, revoked="its kernel has a hole")


def no_place(p: Patient) -> None:
    p.lab.desired = replace(
        p.lab.desired, slots={"a": p.lab.desired.slots["a"], "b": ("10.0.0.21", "10.0.0.22")}
    )


def one_wanted(p: Patient) -> None:
    p.lab = zone(desired(1), 3)


def single_with(**changes: object):
    def break_it(p: Patient) -> None:
        p.lab = zone(replace(p.lab.desired, size=1))
        p.machine("z-a1", **changes)

    return break_it


def federated_sqlite(p: Patient) -> None:
    p.lab = zone(replace(p.lab.desired, size=1, role="slave"))
    p.machine("z-a1", has_sqlite=True)


def too_few_servers(p: Patient) -> None:
    p.lab.desired = replace(p.lab.desired, size=5)


def a_run(p: Patient) -> None:
    p.under_way = PendingChanges(run="`onebaton bake` since noon")


def a_replacement(p: Patient) -> None:
    p.under_way = PendingChanges(replacement=Replacement("z-a2", "10.0.0.12", "i", "sha256:6.10.0"))


def unbaked_change(patient: Patient) -> None:
    patient.plan_refusals = (Finding("bake-needed", "it differs from the repository", "", "Bake."),)


def hopeless_seed(p: Patient) -> None:
    spec = p.lab.desired.specs("b")[0]
    p.lab.machines[spec.address] = Machine(
        spec.name, spec.address, "6.10.5", spec, oned=True, index=-300_000, secret="secrets"
    )
    p.lab.servers.append(
        replace(p.lab.servers[0], id=3, name=spec.name, endpoint="http://10.0.0.21:2633/RPC2")
    )


def unable_newcomer(p: Patient) -> None:
    def change(world: World) -> World:
        facts = replace(world.node_facts[spec.name], supervisor_problem="no xt_string")
        return replace(world, node_facts={**world.node_facts, spec.name: facts})

    spec = p.lab.desired.specs("b")[0]
    p.lab.machines[spec.address] = Machine(spec.name, spec.address, "6.10.5", spec)
    p.seen.append(change)


def unable_member(p: Patient) -> None:
    p.part("facts", 1, supervisor_problem="no xt_string")


def busy(p: Patient) -> None:
    p.transients = Transients(
        tuple(Transient("VM", n, f"vm{n}", "PROLOG") for n in range(7)), 100, complete=True
    )


def unlisted_files(p: Patient) -> None:
    p.files = Unknown("listing the datastores timed out")


def stranded(p: Patient) -> None:
    p.stranded = ("VM 3 (web) PROLOG",)


def with_vtpm(p: Patient) -> None:
    p.rollback_obstacles = (Finding("vtpm", "VM 3 has a vTPM", "that is new", "Terminate it."),)


def no_log(p: Patient) -> None:
    p.stranded = Unknown("z-a1 does not answer")


def too_many(p: Patient) -> None:
    p.transients = Transients((), 5000, complete=False)


def not_listed(p: Patient) -> None:
    p.transients = None


def settings(**changes: object) -> Callable[[Patient], None]:
    return lambda p: p.settings(**changes)


def on_a2(**changes: object) -> Callable[[Patient], None]:
    return lambda p: p.machine("z-a2", **changes)


def nothing_sets_clocks(p: Patient) -> None:
    for name in p.machines:
        p.machine(name, clock_synchronised=False)
    p.machine("z-a2", clock_offset_s=-6.0)


def says_a2(**changes: object) -> Callable[[Patient], None]:
    return lambda p: p.part("facts", 1, **changes)


def hook_a2(**changes: object) -> Callable[[Patient], None]:
    return lambda p: p.hook("z-a2", **changes)


def disabled(p: Patient) -> None:
    p.lab.enabled = False


def foreign_hook(p: Patient) -> None:
    p.member(1, node=None)
    p.hook("z-a2", command="/usr/local/bin/route")


def one_address_missing(p: Patient) -> None:
    p.part("facts", 0, lacks_vips=("10.1.0.9",))


def no_hook(p: Patient) -> None:
    follower = p.machines["z-a2"].hooks[1]
    p.machine("z-a2", hooks=(RaftHook("leader", None), follower))


def steered_too_low(p: Patient) -> None:
    p.lab.desired = desired(preferred_timeout_ms=500)


def fast_writes(p: Patient) -> None:
    p.lab.records_per_second = 5000.0


def full_hypervisor(p: Patient) -> None:
    p.host_findings = (
        Finding("host-not-ready", "kvm1 has no space", "/usr is full", "Free some."),
    )


def surveyed(survey: CloudSurvey | Unknown, target: str = "6.10.5") -> Callable[[Patient], None]:
    def change(p: Patient) -> None:
        p.host_findings = None
        p.survey, p.lab.desired = survey, replace(p.lab.desired, image=image(target))

    return change


def with_objects(cloud: FakeCloud) -> Callable[[Patient], None]:
    def change(p: Patient) -> None:
        p.faults = search_faults(
            partial(cloud.read_pool, None), running="7.0.2", target="7.4.0", now=0
        )

    return change


ACCESS_PORT = FakeCloud(objects=read_case("access-port-becomes-trunk/cloud.xml"))
ESX = survey_of(DriverUser("host", "esx", frozenset({"vcenter"})))
#: Check, fault, verdict, a part of the evidence, and the id of a finding that has its own.
CASES = [
    ("leader", no_leader, B, "z-a1 candidate", "no-leader"),
    ("leader", two_leaders, B, "z-a1, z-a2", "several-leaders"),
    ("quorum", two_down, B, "2 of 3 needed, 1 healthy seen", "no-quorum"),
    ("quorum", no_leader, U, "no leader"),
    ("members", one_down, B, "does not answer", "server-unhealthy"),
    ("lag", lags, B, "60 records behind", "server-unhealthy"),
    ("lag", silent, U, "z-a2"),
    ("term", term_rises, B, "z-a3 from 3 to 7"),
    ("term", terms_differ, B, "z-a1 in 3", "other-term"),
    ("term", not_asked_twice, U, "z-a2"),
    ("views", other_view, B, "it lists the servers 0, 1, the leader 0, 1, 2"),
    ("views", not_asked_twice, U, "z-a2"),
    ("strays", stray, B, "z-b1", "stray-server"),
    ("log", passed_over, B, "record 7", "diverged"),
    ("log", no_ssh, U, "z-a2"),
    ("vip", vip_twice, B, "z-a1, z-a2", "vip-on-several"),
    ("vip", vip_of_a_follower, B, "z-a2 holds it, z-a1 leads", "vip-not-on-leader"),
    ("vip", no_vip, B, "", "vip-on-none"),
    ("vip", no_ssh, U, "z-a2"),
    ("vip", unseen_node, U, "z-b1"),
    ("secrets", says_a2(secret_digest="other"), B, "z-a1, z-a3 against z-a2"),
    ("secrets", says_a2(secret_digest=None), U, "z-a2"),
    ("schema", says_a2(schema=Schema("6.8.0", "6.8.0")), B, "z-a2 6.8.0"),
    ("schema", says_a2(schema=None), U, "z-a2"),
    ("versions", says_a2(package_version="6.10.1"), W, "z-a2 6.10.1"),
    ("versions", leader_says("6.8.0"), W, "6.8.0 answers, the package is 6.10.0"),
    ("versions", no_ssh, U, "z-a2"),
    ("grpc", says_a2(package_version="7.4.0"), W, "server 1 has no ENDPOINT_GRPC"),
    ("target", no_image, W, "no image of OpenNebula 6.10.5"),
    ("target", other_schema_wanted, B, "6.10.0; 7.0.2 requires 7.0.0"),
    ("target", older_wanted, B, "the image has 6.8.0", "image-older"),
    ("target", revoked, B, "its kernel has a hole", "image-revoked"),
    ("places", no_place, B, "2 of 3", "too-few-addresses"),
    ("size", one_wanted, B, "3 servers listed, 1 wanted", "zone-of-one"),
    ("datastores", single_with(unreadable="/var/lib/one/datastores/1/a"), B,
     "datastores/1/a", "datastore-unreadable"),
    ("datastores", single_with(exported="/var/lib/one"), B, "/var/lib/one", "datastore-exported"),
    ("sqlite", single_with(corruption="the image is malformed"), B, "malformed"),
    ("sqlite", federated_sqlite, B, "backslash", "federated-sqlite"),
    ("old-address", single_with(references=(Reference("clients", "Move them."),)), W, "clients"),
    ("size", too_few_servers, W, "the zone has 3 of 5 servers"),
    ("under-way", a_run, B, "`onebaton bake` since noon"),
    ("under-way", a_replacement, B, "z-a2", "replacement-unfinished"),
    ("plan", unbaked_change, B, "differs from the repository"),
    ("seeds", hopeless_seed, B, "z-b1", "seed-outdated"),
    ("supervisors", unable_newcomer, B, "z-b1", "supervisor-unable"),
    ("supervisors", unable_member, W, "xt_string"),
    ("transients", busy, W, "VM 0 (vm0) PROLOG"),
    ("transients", busy, W, "and 2 more"),
    ("rollback", with_vtpm, W, "VM 3 has a vTPM"),
    ("copies", unlisted_files, U, "timed out"),
    ("stranded", stranded, W, "VM 3 (web) PROLOG"),
    ("stranded", no_log, U, "z-a1 does not answer"),
    ("transients", too_many, U, "only 5000 were checked"),
    ("transients", not_listed, U, "did not list"),
    ("zone-state", disabled, B, "STATE of zone 0", "zone-disabled"),
    ("federation", settings(federation_mode="MASTER"), B, "MASTER", "federated"),
    ("federation", no_leader, U, "one.system.config"),
    ("xmlrpc-timeout", settings(xmlrpc_timeout_ms=0), B,
     "XMLRPC_TIMEOUT_MS is 0", "no-rpc-timeout"),
    ("xmlrpc-timeout", on_a2(xmlrpc_timeout_ms=0), B, "oned on z-a2"),
    ("xmlrpc-timeout", no_ssh, U, "z-a2"),
    ("election-timeout", says_a2(election_timeout_ms=900), B, "z-a2 would stand"),
    ("election-timeout", on_a2(broadcast_timeout_ms=3000), B, "BROADCAST_TIMEOUT_MS 3000"),
    ("election-timeout", steered_too_low, B, "500 ms", "steering-too-short"),
    ("election-timeout", says_a2(election_timeout_ms=1000), W, "ELECTION_TIMEOUT_MS is 1000"),
    ("election-timeout", no_ssh, U, "z-a2"),
    ("log-window", fast_writes, B, "5000.0 records/s", "log-too-short"),
    ("log-window", no_leader, U, "one.system.config"),
    ("logdb", on_a2(logdb_records=500_001), W, "500001 records"),
    ("logdb", on_a2(logdb_records=None), U, "z-a2"),
    ("machines", no_ssh, B, "10.0.0.12", "machine-uninspected"),
    ("machines", no_ssh, U, "z-a2 does not answer"),
    ("hooks", no_hook, B, "RAFT_LEADER_HOOK", "hook-missing"),
    ("hooks", hook_a2(executable=False), B, "raft/vip.sh", "hook-not-executable"),
    ("hooks", hook_a2(executable=None), U, "z-a2"),
    ("hooks", hook_a2(arguments=("leader", "eth0", "10.0.0.99/24")), B,
     "10.0.0.99/24", "hook-vip-lost"),
    ("hooks", hook_a2(arguments=("leader", "ens3", VIP.cidr)), B, "ens3", "hook-interface-missing"),
    ("hooks", hook_a2(arguments=()), B, "ARGUMENTS are empty", "hook-arguments-wrong"),
    ("hooks", hook_a2(arguments=(*HOOK.arguments, "eth0", "10.1.0.9/24")), B,
     "10.1.0.9", "hook-vip-lost"),
    ("hooks", hook_a2(arguments=(*HOOK.arguments, "eth0", "fd00::9/64")), B,
     "fd00::9", "hook-vip-lost"),
    ("hooks", foreign_hook, B, "z-a2", "hook-custom"),
    ("vip", one_address_missing, B, "10.1.0.9", "vip-missing"),
    ("hooks", on_a2(has_arping=False), W, "arping is not installed on z-a2"),
    ("hook-rights", on_a2(may_change_addresses=False), B, "oneadmin on z-a2"),
    ("hook-rights", no_ssh, U, "z-a2"),
    ("sudo", on_a2(may_sudo=False), W, "oneadmin on z-a2"),
    ("disk", says_a2(disk_free_bytes=100 << 20), B, "z-a2 100.0 MiB free"),
    ("disk", on_a2(database_bytes=20 << 30), W, "database 20.0 GiB"),
    ("disk", on_a2(database_bytes=None), U, "z-a2"),
    ("disk", on_a2(upload_bytes=1 << 40), W, "uploads are filling"),
    ("disk", on_a2(disk_alarm="3 MiB free"), W, "was nearly full"),
    ("disk", no_ssh, U, "z-a2"),
    ("datastores", says_a2(local_datastores=True), W, "z-a2", "local-images"),
    ("datastores", says_a2(bound_objects=("host:0",)), B, "z-a2", "local-hypervisor"),
    ("datastores", no_ssh, U, "z-a2"),
    ("clock", on_a2(clock_offset_s=-3.0), W, "z-a2 -3.0 s"),
    ("clock", on_a2(clock_offset_s=-6.0), B, "about to be set by 6.0 s"),
    ("clock", on_a2(clock_synchronised=False), W, "no time server sets the clock of z-a2"),
    ("clock", nothing_sets_clocks, W, "z-a2 -6.0 s"),
    ("clock", no_ssh, U, "z-a2"),
    ("monitor-address", on_a2(monitor_address="auto"), W, "MONITOR_ADDRESS is auto"),
    ("monitor-address", on_a2(monitor_address=None), W, "not set"),
    ("config-drift", on_a2(config_digests=(("DB", "d1"), ("LOG", "x"), ("RAFT", "d3"))), W,
     "z-a1, z-a3 against z-a2"),
    ("config-drift", on_a2(config_digests=(("DB", "d1"), ("LOG", "d2"))), W, "RAFT of oned.conf"),
    ("config-drift", on_a2(config_digests=()), U, "no oned.conf"),
    ("own-configuration", changed("the image has no such file"), B, "the image has no such file"),
    ("inventory", added(), W, "/etc/cron.d/purge is not in the inventory"),
    ("inventory", added(foreign=True), B, "/etc/cron.d/purge is not in the inventory"),
    ("inventory", added(foreign=True, problem="other content", is_lost=False), W, "other content"),
    ("certificates", serving(days_left=20), W, "the certificate of cloud expires"),
    ("certificates", serving(days_left=-1), W, "has expired"),
    ("topology", on_a2(topology={"remote": "127.0.0.1:6033"}), B, "127.0.0.1:6033"),
    ("encoding", on_a2(encoding="latin1", database_charset="utf8mb4"), B, "DB/ENCODING is latin1"),
    ("secrets", other_secret, B, "onegate_auth: z-a1, z-a3 against z-a2"),
    ("own-configuration", unread, W, "no answer"),
    ("known-servers", says_a2(known_servers=frozenset({"0@10.0.0.11"})), W, "z-a3 came later"),
    ("known-servers", forwards_nothing, W, "joined after its start"),
    ("leftovers", on_a2(leftovers=("a rule",)), W, "a rule"),
    ("leftovers", says_a2(oned_masked=True), W, "masked"),
    ("leftovers", says_a2(oned_enabled=False), W, "disabled"),
    ("removed-drivers", surveyed(ESX, "7.4.0"), B, "used by host esx"),
    ("removed-drivers", surveyed(Unknown("timed out"), "7.4.0"), U, "timed out"),
    ("removed-drivers", surveyed(Unknown("timed out")), W, "timed out"),
    ("hypervisor-systems", surveyed(survey_of(kvm1=software("debian 10"))), W, "debian 10"),
    ("hypervisor-systems", surveyed(survey_of(kvm1=software("rocky 9.4"))), U, "kvm1"),
    ("node-packages", surveyed(survey_of(kvm1=software(node="6.8.0"))), W, "6.8.0"),
    ("node-packages", surveyed(survey_of(kvm1=Unknown("refused"))), U, "refused"),
    ("hypervisor-drivers", surveyed(survey_of(kvm1=software(node="6.8.0"))), W, "kvm1"),
    ("hypervisor-upgrade", full_hypervisor, B, "/usr", "host-not-ready"),
    ("series-known", unknown_series, B, "cannot judge", "series-unknown"),
    ("known-faults", with_objects(ACCESS_PORT), B, "tenant-blue"),
    ("known-faults", with_objects(FakeCloud(unreadable=("network",))), U, "timed out"),
]  # fmt: skip


@pytest.mark.parametrize("case", CASES, ids=lambda case: "-".join((case[0], *case[2:])))
def test_what_is_wrong_is_found_with_its_evidence_and_the_remedy(case):
    check, break_it, verdict, text, *own_id = case
    patient = healthy()
    break_it(patient)
    findings = next(one for one in CHECKS if one.id == check).evaluate(patient.inputs())
    assert {*own_id} <= {finding.id for finding in findings if finding.verdict is verdict}
    found = [d for d in patient.diagnose() if d.check == check]
    told = [d for d in found if d.verdict is verdict and text in f"{d.what}: {d.evidence}"]
    assert told, found
    for diagnosis in told:
        assert diagnosis.way_out
        assert diagnosis.why
    assert Verdict.OK not in {d.verdict for d in found}


def test_every_check_has_a_bad_case():
    assert {check for check, *_ in CASES} == {check.id for check in OWN_CHECKS}


def test_what_is_unknown_blocks_where_a_blocker_could_hide():
    hides_one = {check for check, _, verdict, *_ in CASES if verdict is B}
    assert {check.id for check in OWN_CHECKS if check.blocks} == hides_one
    patient = healthy()
    no_ssh(patient)
    for diagnosis in patient.diagnose():
        if diagnosis.verdict is U:
            assert diagnosis.blocks == (diagnosis.check in hides_one), diagnosis


@pytest.mark.parametrize("break_it", [on_a2(monitor_address="auto"), busy, no_image])
def test_warnings_do_not_block(break_it):
    patient = healthy()
    break_it(patient)
    found = patient.diagnose()
    assert W in {d.verdict for d in found}
    assert not any(d.blocks for d in found)


def test_whatever_shuts_a_gate_is_found_by_the_doctor():
    asked: set[str] = set()
    for _, break_it, *_ in CASES:
        patient = healthy()
        break_it(patient)
        situation = Situation(patient.lab.desired, patient.world)
        found = {d.what for d in patient.diagnose() if d.blocks}
        for gate in GATES:
            for finding in gate(situation):
                asked.add(gate.__name__)
                # Another schema is no fault: the next test has that case.
                is_cut_over = gate is same_schema and situation.changes_schema
                assert finding.what in found or not patient.baked or is_cut_over, gate.__name__
    assert asked == {gate.__name__ for gate in GATES}


def test_a_new_schema_blocks_only_until_it_is_rehearsed():
    patient = healthy()
    other_schema_wanted(patient)

    def blockers(*losses: TableRow) -> list[Diagnosis]:
        cut = CutoverOptions(rehearsal=rehearsed(*losses))
        patient.lab.desired = replace(patient.lab.desired, cut=cut)
        return [found for found in patient.diagnose() if found.blocks]

    assert [found.is_next_step for found in patient.diagnose() if found.blocks] == [True]
    assert blockers() == []
    (loss,) = blockers(TableRow("document_pool", 7, 0, "lost rows"))
    assert ("document_pool" in loss.what, loss.is_next_step) == (True, False)


def test_a_server_that_came_while_the_term_was_watched_is_no_other_view():
    patient = healthy()
    patient.readings = {n: Reading(patient.lab.term, (0, 1, 2, 3), "6.10.0") for n in (0, 1, 2)}
    assert [d.verdict for d in patient.diagnose() if d.check == "views"] == [Verdict.OK]


def test_what_an_interrupted_join_leaves_behind_blocks_nothing():
    patient = healthy()
    lab = patient.lab
    while not isinstance(step := plan_roll(lab.desired, lab.observe()).steps[0], Join):
        lab.do(step)
    for small in lab.steps(step)[:-1]:
        small()
    lab.named("z-b1").oned = False
    assert len(lab.servers) == 4
    assert not lab.runs(lab.servers[3])
    patient.machines["z-b1"] = sound()
    patient.readings = {n: Reading(lab.term, (0, 1, 2, 3), "6.10.0") for n in (0, 1, 2)}
    assert plan_roll(lab.desired, lab.observe()).steps[0].id == step.id
    assert [d for d in patient.diagnose() if d.blocks] == []


def test_a_foreign_hook_may_name_the_virtual_ip_without_a_prefix():
    patient = healthy()
    patient.member(1, node=None)
    patient.hook("z-a2", arguments=("leader", "eth0", "10.0.0.100"))
    assert [d.verdict for d in patient.diagnose() if d.check == "hooks"] == [Verdict.OK]
