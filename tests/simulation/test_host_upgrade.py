"""The hypervisors' upgrade on simulated hosts: alone, and as a part of a rollout."""

import itertools
import math
from dataclasses import replace

import pytest
from tests.cases import read_case
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import let_die, let_happen
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.tool import Tool
from tests.simulation.playing_hosts import play_hosts

from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.guard import Findings
from onebaton.core.config.schema import StagesConfig
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.finding import BlockedError
from onebaton.core.options import HostRequest
from onebaton.core.views import PartRow
from onebaton.maintenance.hypervisors.model import Inspection
from onebaton.maintenance.hypervisors.record import Records
from onebaton.upgrade.cutover.duration import CHECKS_S, TYPICAL_S, UPGRADE
from onebaton.usecases.rollback_check import check_rollback
from onebaton.usecases.shared.planning.plan import show_plan

OLD, NEW = "6.10.0", "7.4.0"
DRAIN, REBOOT = HostRequest(drain=True), HostRequest(reboot=True)
#: The simulated clock begins on a Thursday.
CLOSED = StagesConfig(windows=("Sat 02:00-05:00 UTC",))


def make(count=4, *, own=True, goal=None, **settings) -> tuple[Tool, SimulatedHosts]:
    goal = goal or cutover.goal_of()
    hosts = SimulatedHosts(cutover.zone(goal, own=own), count)
    return Tool(hosts.cluster, goal, hosts=hosts, host_settings=settings), hosts


def refusal(command, hosts: SimulatedHosts, *arguments, cause: str = "") -> str:
    with pytest.raises(BlockedError if cause else RefusedError) as refused:
        command(*arguments)
    assert not cause or {found.id for found in refused.value.findings} == {cause}
    assert not any(hosts.of_all("changes"))
    return refused.value.summary


def failure(command, *arguments) -> str:
    with pytest.raises(StepFailedError) as failed:
        command(*arguments)
    return failed.value.summary


def test_each_cluster_and_system_has_a_canary_before_the_waves():
    tool, hosts = make(8, max_unavailable=3)
    hosts.hosts[5].cluster_id, hosts.hosts[6].system = 1, "almalinux 9.4"
    waves = [step.partition(":")[2] for step in tool.upgrade_hosts()]
    assert (waves, hosts.most_disabled) == (["0", "5", "6", "1,2,3", "4,7"], 3)
    order = ["install", "libvirt", "copy", "agent", "canary", "enable"]
    first, *later = hosts.of_all("changes")
    assert (first, later) == (["disable", "canary", *order], [["canary", "disable", *order]] * 7)
    assert (hosts.of_all("packages"), hosts.of_all("drivers")) == ([NEW] * 8, [OLD] * 8)
    assert tool.upgrade_hosts() == []


@pytest.mark.parametrize(
    ("third", "waves"), [("on", ["0", "1,2,4", "3,5"]), ("disabled", ["0", "1,3,4", "2,5"])]
)
def test_a_datastore_keeps_a_usable_bridge_in_each_wave(third, waves):
    tool, hosts = make(6, max_unavailable=3)
    for host in hosts.hosts[1:4]:
        host.bridged = ("ceph",)
    hosts.hosts[3].state = third
    assert not [text for text in show_plan(tool._context()).warnings if "ceph" in text]
    assert [step.partition(":")[2] for step in tool.upgrade_hosts()] == waves


def test_the_plan_warns_once_of_a_datastore_s_only_bridge():
    tool, hosts = make()
    hosts.hosts[2].bridged = ("ceph",)
    (warning,) = (text for text in show_plan(tool._context()).warnings if "ceph" in text)
    assert "kvm2" in warning


def test_the_estimated_duration_has_the_rehearsal_s_parts_and_the_waves():
    def estimate(count: int, upgrade_s: float) -> float:
        goal = cutover.goal_of()
        rehearsal = replace(
            goal.cut.rehearsal, parts=(PartRow("migration", upgrade_s, kind=UPGRADE),)
        )
        tool, _ = make(count, goal=replace(goal, cut=replace(goal.cut, rehearsal=rehearsal)))
        return show_plan(tool._context()).duration_s

    assert estimate(1, 10.0) == estimate(1, 510.0) - 500
    # A canary, then ten at a time.
    more_s = 3 * (TYPICAL_S["hypervisors"] + TYPICAL_S["drivers"])
    assert estimate(30, 10.0) == estimate(1, 10.0) + more_s


def test_a_resumed_run_checks_its_new_nodes_between_the_waves_and_the_cut():
    tool, hosts = make()
    tool.staging.until = "held"
    tool.roll()
    packages = []
    tool.staging.until = None
    hosts.meanwhile = lambda _world: packages.append(hosts.of_all("packages"))
    hosts.before = Findings(failures=(make_failure("hook:billing", "z-b1", "there is no jq"),))
    with pytest.raises(RefusedError):
        tool.roll()
    assert packages == [[NEW] * 4]
    assert tool.cluster.cutover_note.record is None


def test_an_election_during_the_pre_flight_does_not_defer_the_cloud_s_verification():
    tool, hosts = make(1, goal=desired(3))
    cluster, inspect, has_old_machine = tool.cluster, hosts.inspect, []
    assert let_die(cluster, tool.roll, "before disable")
    (old,) = (name for name in cluster.raft.oneds if name.startswith("z-a"))

    def elect_and_inspect(*arguments):
        hosts.inspect = inspect
        cluster.kill(old)
        cluster.clock.sleep(30.0)
        cluster.bring_back(old)
        cluster.clock.sleep(60.0)
        return inspect(*arguments)

    hosts.inspect = elect_and_inspect
    hosts.meanwhile = lambda _world: has_old_machine.append(old in cluster.machines)
    assert not [step for step in tool.roll() if step.startswith("hand-over")]
    assert (len(hosts.verified), has_old_machine) == (1, [True])


def test_disabled_and_offline_hosts_stay_so_and_are_no_canaries():
    tool, hosts = make(3)
    hosts.hosts[0].state, hosts.hosts[1].state = "disabled", "offline"
    assert tool.upgrade_hosts() == ["hypervisors:2", "hypervisors:0,1"]
    assert hosts.of_all("state") == ["disabled", "offline", "on"]
    assert hosts.hosts[0].changes == ["install", "libvirt", "copy", "agent"]
    assert hosts.hosts[1].changes == ["install", "libvirt"]


def test_a_host_that_is_taken_offline_meanwhile_stays_so():
    tool, hosts = make(1)
    let_happen(
        tool.cluster, "after canary kvm0", lambda: setattr(hosts.hosts[0], "state", "offline")
    )
    tool.upgrade_hosts()
    assert hosts.of_all("state") == ["offline"]


@pytest.mark.parametrize("cause", ["access", "busy", "disk", "repository", "dependencies"])
def test_the_last_host_s_problem_refuses_the_whole_rollout(cause):
    tool, hosts = make()
    hosts.hosts[3].inspection = Inspection(cause, "the evidence")
    assert "kvm3: the evidence" in refusal(tool.roll, hosts, cause="host-not-ready")
    assert len(tool.cluster.machines) == 3


def test_an_unsupported_system_is_refused_until_it_is_skipped():
    tool, hosts = make()
    hosts.hosts[3].system = "ubuntu 20.04"
    assert "ubuntu-20.04: on kvm3" in refusal(tool.upgrade_hosts, hosts, cause="system-unsupported")
    tool.host_settings["skip"] = ("kvm3", "kmv2")
    assert "kmv2" in refusal(tool.upgrade_hosts, hosts, cause="skipped-host-unknown")
    tool.host_settings["skip"] = ("kvm3",)
    tool.roll()
    assert (hosts.hosts[3].changes, "on kvm3" in tool.report.alert) == ([], True)


@pytest.mark.parametrize(
    ("fault", "named"),
    [("install", "E: no space left"), ("report", "monitoring report"), ("canary", "no bridge")],
)
def test_a_failed_canary_stops_the_rollout_before_the_cut_whatever_the_limit(fault, named):
    tool, hosts = make(max_failures=3)
    hosts.hosts[0].faults = {fault}
    for _ in range(2):
        assert named in failure(tool.roll)
        assert hosts.hosts[0].state == "disabled"
        assert hosts.of_all("changes")[1:] == [["canary"]] * 3
        assert tool.cluster.cutover_note.record is None
    hosts.hosts[0].faults.clear()
    tool.roll()
    assert (hosts.of_all("state"), hosts.of_all("agent")) == (["on"] * 4, [NEW] * 4)


@pytest.mark.parametrize("death", [None, "after install"])
def test_a_canary_that_failed_before_the_upgrade_does_not_blame_it(death):
    tool, hosts = make(2)
    hosts.hosts[0].faults = {"bridge"}
    assert death is None or let_die(tool.cluster, tool.upgrade_hosts, death)
    tool.upgrade_hosts()
    assert (hosts.of_all("state"), hosts.of_all("packages")) == (["on"] * 2, [NEW] * 2)
    untested = [note for note in tool.report.notes if "untested" in note]
    assert len(untested) == 1
    assert "kvm0 is untested: the canary VM failed there before it too (deploy" in untested[0]


@pytest.mark.parametrize(("limit", "last"), [(0, OLD), (1, NEW)])
def test_a_tolerated_failure_counts_as_unavailable_and_is_no_success(limit, last):
    tool, hosts = make(6, max_unavailable=2, max_failures=limit)
    hosts.hosts[1].faults = {"install"}
    assert "kvm1: apt exited" in failure(tool.upgrade_hosts)
    assert hosts.of_all("state") == ["on", "disabled", "on", "on", "on", "on"]
    assert (hosts.hosts[5].packages, hosts.most_disabled) == (last, 2)


def test_drivers_are_judged_by_what_is_on_the_host():
    tool, hosts = make()
    hosts.hosts[0].faults = {"copy"}
    assert f"it has the drivers of {OLD}" in failure(tool.roll)


def test_a_restarted_vm_fails_its_host_even_if_the_run_was_killed_meanwhile():
    tool, hosts = make()
    assert let_die(tool.cluster, tool.upgrade_hosts, "after install")
    hosts.restart_vm(1)
    assert "restarted: one-1" in failure(tool.upgrade_hosts)
    tool.upgrade_hosts()
    assert hosts.of_all("state") == ["on"] * 4


def test_a_user_may_restart_a_vm_meanwhile():
    def power_cycle(_host):
        hosts.restart_vm(1)
        hosts.vms[1] = replace(hosts.vms[1], operated_at=tool.cluster.clock.now())

    tool, hosts = make(1)
    hosts.while_installing = power_cycle
    assert tool.upgrade_hosts() == ["hypervisors:0"]


def test_running_operations_are_waited_for_until_the_deadline():
    tool, hosts = make(1)
    hosts.busy_until[0] = tool.cluster.clock.now() + 30
    assert "VM 0 (vm0) is MIGRATE" in failure(tool.upgrade_hosts)
    assert hosts.hosts[0].packages == OLD
    tool.upgrade_hosts()
    assert (hosts.hosts[0].packages, hosts.hosts[0].state) == (NEW, "on")


def test_drivers_alone_wait_only_for_operations_that_were_running():
    def read_vm(_leader, vm):
        # The operations of the two VMs overlap, so the host is never idle.
        elapsed = tool.cluster.clock.now() - start
        return replace(hosts.vms[vm], is_busy=(elapsed + 8 * vm) % 16 < 12)

    tool, hosts = make(1)
    tool.roll()
    host, start = hosts.hosts[0], tool.cluster.clock.now()
    host.drivers = host.agent = OLD
    hosts.read_vm = read_vm
    tool.upgrade_hosts()
    assert (host.drivers, host.state) == (NEW, "on")

    host.drivers = host.agent = OLD
    hosts.read_vm = lambda _leader, vm: replace(hosts.vms[vm], is_busy=True)
    assert "for running operations" in failure(tool.upgrade_hosts)
    assert host.drivers == OLD


@pytest.mark.parametrize("moment", [None, "after enable kvm0"])
def test_an_unreachable_host_is_listed_and_caught_up(moment):
    def switch_off():
        hosts.hosts[2].up_at = math.inf

    tool, hosts = make()
    let_happen(tool.cluster, moment, switch_off) if moment else switch_off()
    tool.roll()
    assert {*hosts.hosts[2].changes} <= {"canary"}
    assert "kvm2 (unreachable)" in tool.report.alert
    assert any(note.startswith("not upgraded: kvm2") for note in tool.report.notes)
    hosts.hosts[2].up_at = 0
    assert (tool.roll(), tool.report.alert) == (["hypervisors:2"], "")
    assert hosts.of_all("agent") == [NEW] * 4


def test_an_operator_s_command_replaces_the_package_step_and_is_checked():
    tool, hosts = make(1, command=("play", "--limit={host}", "{version}", '{"a": 1}'))
    assert f"it has opennebula-node-kvm {OLD}" in failure(tool.upgrade_hosts)
    tool.staging.hooks.statuses["play"] = 2
    assert "status 2" in failure(tool.upgrade_hosts)

    def play(command, *_):
        assert command == ["play", "--limit=kvm0", NEW, '{"a": 1}']
        hosts.hosts[0].packages = NEW
        return 0

    tool.staging.hooks.run = play
    tool.upgrade_hosts()
    assert (hosts.hosts[0].libvirt, "install" in hosts.hosts[0].changes) == (NEW, False)


def test_waves_need_a_window_but_an_interrupted_one_is_finished():
    tool, hosts = make()
    assert let_die(tool.cluster, tool.upgrade_hosts, "after install")
    tool.staging.settings = CLOSED
    with pytest.raises(RefusedError, match="maintenance window"):
        tool.upgrade_hosts()
    assert (hosts.of_all("state"), hosts.of_all("libvirt")) == (["on"] * 4, [NEW, OLD, OLD, OLD])


# Draining


def test_a_drained_host_is_empty_while_it_is_upgraded():
    tool, hosts = make(drain=True)
    held = []
    hosts.while_installing = lambda host: held.append({*host.vms})
    tool.upgrade_hosts()
    assert (held, hosts.most_disabled) == ([set()] * 4, 1)


def test_a_later_wave_beyond_the_spare_capacity_is_refused_first():
    tool, hosts = make(max_unavailable=3)
    for host in hosts.hosts:
        host.memory_gib = 3
    refusal(tool.upgrade_hosts, hosts, DRAIN, cause="no-spare-capacity")
    tool.host_settings["max_unavailable"] = 1
    assert len(tool.upgrade_hosts(DRAIN)) == 4


def test_vms_that_cannot_move_are_named():
    tool, hosts = make()
    hosts.vms[5] = replace(hosts.vms[5], obstacle="it has a PCI device")
    hosts.vms[6] = replace(hosts.vms[6], requirements=('NAME = "kvm3"',))
    hosts.vms[7] = replace(hosts.vms[7], requirements=("CURRENT_VMS != 3",))
    text = refusal(tool.upgrade_hosts, hosts, DRAIN, cause="vms-pinned")
    assert [vm for vm in hosts.vms if f"(vm{vm})" in text] == [5, 6, 7]


def test_a_failed_migration_prevents_the_reboot():
    tool, hosts = make()
    hosts.hosts[0].faults = {"migrate"}
    assert "unable to connect" in failure(tool.upgrade_hosts, REBOOT)
    assert hosts.hosts[0].changes == ["disable", "canary", "migrate"]


def test_hosts_of_front_ends_are_rebooted_alone_after_the_leadership_has_moved():
    tool, hosts = make(max_unavailable=3)
    for host, node in zip(hosts.hosts, tool.cluster.machines, strict=False):
        host.domains.append(node)
    steps = tool.upgrade_hosts(REBOOT)
    assert any(step.startswith("hand-over") for step in steps)
    assert [changes.count("reboot") for changes in hosts.of_all("changes")] == [1] * 4
    assert (hosts.most_disabled, tool.observe().quorum.healthy) == (1, 3)


@pytest.mark.parametrize(
    ("domains", "cause"), [(["z-a1", "z-a3"], "reboot-costs-quorum"), (["dns"], "reboot-stops-vms")]
)
def test_a_reboot_that_would_stop_too_much_is_refused(domains, cause):
    tool, hosts = make()
    hosts.hosts[3].domains = domains
    assert domains[0] in refusal(tool.upgrade_hosts, hosts, REBOOT, cause=cause)


def test_the_quorum_is_checked_again_right_before_a_reboot():
    tool, hosts = make()
    hosts.hosts[3].domains = ["z-a1"]
    let_happen(tool.cluster, "after libvirt kvm3", lambda: tool.cluster.kill("z-a3"))
    assert "quorum" in failure(tool.upgrade_hosts, REBOOT)
    assert "reboot" not in hosts.hosts[3].changes


# In a rollout


@pytest.mark.parametrize(("goal", "change"), [(None, "cut-over"), (desired(3), "hand-over")])
def test_packages_come_before_the_leader_changes_and_drivers_after_it(goal, change):
    tool, hosts = make(goal=goal)
    kinds = [step.partition(":")[0] for step in tool.roll()]
    at = kinds.index(change)
    assert (kinds[at - 2 : at], kinds[-2:]) == (["hypervisors"] * 2, ["drivers"] * 2)
    assert {*hosts.of_all("libvirt"), *hosts.of_all("agent")} == {tool.desired.image.version}
    assert (tool.report.alert, tool.roll()) == ("", [])


def test_a_canary_that_has_passed_is_not_repeated_before_the_drivers():
    tool, hosts = make(2)
    tool.roll()
    assert [changes.count("canary") for changes in hosts.of_all("changes")] == [3, 3]


def test_a_canary_that_failed_ahead_of_its_wave_excuses_nothing():
    tool, hosts = make(2)
    host = hosts.hosts[1]
    host.faults = {"bridge"}
    let_happen(tool.cluster, "after enable kvm0", lambda: setattr(host, "faults", {"canary"}))
    assert "kvm1: deploy of VM 99" in failure(tool.upgrade_hosts)


def test_the_copies_follow_the_zone_during_the_waves():
    tool, hosts = make(2)
    cluster, lags = tool.cluster, []

    def note_lag(_world) -> None:
        replicas = (one.replica for one in cluster.machines.values() if one.replica)
        if hosts.of_all("packages") == [NEW] * 2 and cluster.leader.version == OLD:
            lags.extend(during_waves[0] - replica.applied for replica in replicas)

    def write() -> None:
        cluster.clock.sleep(5.0)
        during_waves.append(cluster.leader.database.applied)

    during_waves, hosts.meanwhile = [], note_lag
    let_happen(cluster, "after install kvm1", write)
    tool.roll()
    assert max(lags) <= 0


def test_the_check_of_a_rollback_estimates_its_duration_with_the_waves():
    def estimate(count: int) -> float:
        tool, _ = make(count)
        for command in (tool.roll, tool.rollback, tool.roll):
            command()
        return check_rollback(tool._context()).duration_s

    assert CHECKS_S < estimate(1) < estimate(12)


def test_no_host_changes_before_the_cut_is_approved_and_its_window_open():
    tool, hosts = make()
    tool.staging.settings = StagesConfig(approve=("cut",))
    tool.roll()
    assert tool.report.ending == "waiting"
    tool.staging.settings = CLOSED
    assert "maintenance window" in refusal(tool.roll, hosts)


def test_a_rollback_restores_the_drivers_at_any_time_and_keeps_the_packages():
    tool, hosts = make()
    tool.roll()
    cutover.accept_loss(tool.cluster)
    tool.staging.settings = CLOSED
    assert let_die(tool.cluster, tool.rollback, "after copy kvm0")
    tool.rollback()
    assert [changes[-2:] for changes in hosts.of_all("changes")] == [["agent", "enable"]] * 4
    assert (hosts.of_all("packages"), hosts.of_all("agent")) == ([NEW] * 4, [OLD] * 4)
    assert (hosts.of_all("state"), tool.cluster.store.read("hypervisors.json")) == (
        ["on"] * 4,
        None,
    )


def test_a_rollback_succeeds_beside_a_host_whose_packages_had_failed():
    tool, hosts = make(max_failures=1)
    hosts.hosts[2].faults = {"install"}
    assert "kvm2" in failure(tool.roll)
    cutover.accept_loss(tool.cluster)
    tool.rollback()
    assert (hosts.of_all("agent"), hosts.hosts[2].state) == ([OLD] * 4, "disabled")


def test_an_old_front_end_is_protected_before_the_cut_and_upgraded_by_finalize():
    tool, hosts = make(own=False)
    both = hosts.hosts[1]
    both.is_front_end = True
    assert let_die(tool.cluster, tool.roll, "after freeze")
    assert both.is_held
    tool.roll()
    assert "kvm1 must wait for `onebaton finalize`" in tool.report.alert
    assert (tool.upgrade_hosts(), {*both.changes}) == ([], {"hold"})
    assert let_die(tool.cluster, tool.finalize, "after install")
    assert (tool.finalize(), tool.report.alert) == (["hypervisors:1"], "")
    assert (both.packages, both.agent, both.is_held, both.state) == (NEW, NEW, False, "on")


def test_a_skipped_old_front_end_keeps_its_protection_after_finalize():
    tool, hosts = make(own=False)
    both = hosts.hosts[1]
    both.is_front_end, both.system = True, "ubuntu 20.04"
    tool.host_settings["skip"] = ("kvm1",)
    tool.roll()
    tool.finalize()
    assert (both.packages, both.is_held, {*both.changes}) == (OLD, True, {"hold"})


def test_without_the_setting_no_host_changes_and_each_run_warns():
    tool, hosts = make(upgrade=False)
    for command in (tool.roll, tool.roll, tool.finalize):
        command()
        assert "4 hypervisors cannot run the drivers of 7.4.0" in tool.report.alert
    assert not any(hosts.of_all("changes"))
    tool.upgrade_hosts()
    assert (tool.report.alert, hosts.of_all("agent")) == ("", [NEW] * 4)


# Kills


def test_killed_at_any_point_it_leaves_no_host_disabled():
    for point in itertools.count():
        tool, hosts = make(3)
        hosts.hosts[1].state = "disabled"
        if not let_die(tool.cluster, tool.upgrade_hosts, point):
            break
        tool.upgrade_hosts()
        assert hosts.of_all("state") == ["on", "disabled", "on"], point
        assert (hosts.of_all("libvirt"), hosts.canaries) == ([NEW] * 3, 0), point
        assert Records(tool.cluster.store).hosts == {}
    assert point > 30


@pytest.mark.parametrize("seed", [*range(0, 200, 10), 1770])
def test_schedules(seed):
    assert play_hosts(seed).end.startswith("hypervisors")


def test_a_backup_that_begins_during_the_package_step_is_awaited():
    tool, hosts = make(1)
    vm, seconds = map(int, read_case("backup-begins-in-wave/backup.txt").split()[-2:])
    clock = hosts.cluster.clock
    hosts.while_installing = lambda _host: hosts.busy_until.update({vm: clock.now() + seconds})
    tool.upgrade_hosts()  # the host objects to a restart during an operation
    assert (hosts.of_all("libvirt"), hosts.of_all("state")) == ([NEW], ["on"])


def test_an_edited_sudoers_file_that_breaks_the_drivers_is_refused():
    tool, hosts = make(2)
    edited = (("kept", "/etc/sudoers.d/opennebula"),)
    hosts.hosts[1].inspection = Inspection(edited=edited, denied=("/usr/sbin/nft",))
    assert "/usr/sbin/nft" in refusal(tool.upgrade_hosts, hosts, cause="host-sudoers-edited")
