"""Recovery from a leader's crash on file storage harms no disk, and the advised commands work."""

import contextlib
import re
import shlex
from pathlib import Path, PurePosixPath

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.running import wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, FAILED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.failover import crash_leader
from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.site import BACKUPS
from tests.real.on_files.checker import require_intact
from tests.real.on_files.ledger import checksum_of
from tests.real.on_files.site import FileSite
from tests.real.on_files.users import HABITS, held, work
from tests.real.on_files.using import list_set_aside, spread_logs

pytestmark = pytest.mark.timeout(3600)

MANUAL = Path(__file__).parents[3] / "docs/recovery.md"
COLD, LIVE, MIGRATING = "snapshot-backup", "cbt-backup", "live-migrate"
PROLOG_UNDEPLOY_FAILURE = ("3", "50")


def run_as_oneadmin(site: FileSite, address: str, script: str) -> str:
    return site.estate.sh(address, f"runuser -l oneadmin -c {shlex.quote(script)}")


def follow_manual(site: FileSite, vm: int, beginning: str) -> str:
    """Run the manual's example that begins so, in the VM's directory."""
    (script,) = re.findall(f"```sh\n({beginning}[^`]*)```", MANUAL.read_text())
    host, disk = site.locate_disk(site.read("vm", vm))
    script = script.replace("one-12", f"one-{vm}")
    return run_as_oneadmin(site, host, f"set -e; cd {PurePosixPath(disk).parent}\n{script}")


def list_advised(output: str, vm: int) -> list[str]:
    error = " ".join(output.rpartition("error: ")[2].split())
    remedy = re.search(
        rf"VM {vm} \(\S+ \w+: undecided(.*?)(: undecided|The zone is running)", error
    )
    assert remedy, output
    return re.findall("`(.*?)`", remedy[1])


def follow_remedy(site: FileSite, output: str, request: operations.Request) -> None:
    for command in list_advised(output, request.id):
        run_as_oneadmin(site, site.estate.leader(), command)
    site.complete(request)


def reset_chain(site: FileSite, vm: int) -> operations.Request:
    def judge(now) -> str:
        is_at_rest = operations.state_of(now) in operations.AT_REST
        return operations.COMPLETED * (is_at_rest and operations.last_backup_of(now) != before)

    before = operations.last_backup_of(site.read("vm", vm))
    run_as_oneadmin(site, site.estate.leader(), f"onevm backup --reset -d {BACKUPS} {vm}")
    return operations.Request("backup", "vm", vm, judge)


def crash_with_logs(site: FileSite) -> None:
    spread_logs(site)
    crash_leader(site.estate)
    wait_whole(site.estate, HAND_BUILT, timeout_s=300)


def test_the_remedies_end_backups_and_a_migration(site: FileSite, administrator: Administrator):
    administrator.adopt()
    work(site, COLD, LIVE)
    gates, live = Gates(site.estate), site.find("vm", LIVE, -1)
    with contextlib.ExitStack() as stack:
        with held(site, COLD, MIGRATING) as (increment, migration):
            gates.close(LIVE, HABITS[LIVE].gate.format(id=live))
            stack.callback(gates.release, LIVE)
            full = reset_chain(site, live)
            gates.wait_until_reached(LIVE)
            crash_with_logs(site)
            command = stack.enter_context(administrator.running("recover", "--verbose"))
            command.wait_for_line("driver still works on", timeout_s=600)
            gates.release(LIVE)
        outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
    assert outcome.status == FAILED, outcome

    disk = site.locate_disk(site.read("vm", increment.id))
    assert site.read_checksum(*disk) == checksum_of(site.read_ledger().disks[COLD])
    follow_remedy(site, outcome.err, increment)

    assert " resume " in list_advised(outcome.err, migration.id)[0]
    follow_remedy(site, outcome.err, migration)

    assert (list_advised(outcome.err, live), "overlay_0" in outcome.err) == ([], True)
    follow_manual(site, live, "virsh .* blockcommit")
    follow_remedy(site, administrator.onebaton("recover", status=FAILED).err, full)

    administrator.onebaton("recover")
    work(site, COLD, LIVE, MIGRATING)
    require_intact(site)


def test_the_manual_repairs_a_backup_that_was_repeated_without_a_reset(site: FileSite):
    work(site, COLD)
    with held(site, COLD) as (request,):
        Gates(site.estate).open(COLD, takes_effect=False)
        outcome = wait_until("the backup's end", lambda: request.poll(site), timeout_s=600)
    assert outcome == operations.FAILED
    vm = operations.back_up(site, request.id).require_completed(site)
    assert f"/{vm}/disk.0" in follow_manual(site, vm, "find ")

    follow_manual(site, vm, "overlay=")
    site.complete(reset_chain(site, vm))
    work(site, COLD)
    require_intact(site)


def test_a_resume_that_came_before_the_files_can_be_repeated(
    site: FileSite, administrator: Administrator
):
    work(site, "undeploy")
    crash_with_logs(site)
    request = operations.resume(site, vm := site.find("vm", "undeploy", -1))

    def has_failed() -> bool:
        return operations.state_of(site.read("vm", vm)) == PROLOG_UNDEPLOY_FAILURE

    wait_until("the prolog's failure", has_failed, timeout_s=300, interval_s=1)
    administrator.onebaton("recover")
    run_as_oneadmin(site, site.estate.leader(), f"onevm recover --retry {vm}")
    site.complete(request)
    require_intact(site)


def fail_over_to_an_outdated_disk(site: FileSite) -> tuple[int, str]:
    """The operator has once copied the VM to the followers. Returns it, and that checksum."""
    work(site, "undeploy")
    former, disk = site.locate_disk(site.read("vm", vm := site.find("vm", "undeploy", -1)))
    directory, outdated = PurePosixPath(disk).parent, site.read_checksum(former, disk)
    for address in {*site.list_servers()} - {former}:
        run_as_oneadmin(site, address, f"rm -rf {directory}; mkdir -p {directory}")
        site.estate.copy(former, address, str(directory))
    work(site, "undeploy")
    crash_with_logs(site)
    assert site.read_checksum(site.estate.leader(), disk) == outdated
    return vm, outdated


def find_set_aside(site: FileSite, administrator: Administrator) -> dict[str, str]:
    """The names of the versions that ``doctor`` lists, by the checksum of their disk."""
    addresses = {site.estate.name_of(address): address for address in site.list_servers()}
    found = {}
    for line in list_set_aside(administrator):
        name, machine, path = re.fullmatch(r"(\S+): .*, in (\S+):(\S+)", line).groups()
        found[site.read_checksum(addresses[machine], f"{path}/disk.0")] = name
    return found


def test_an_outdated_disk_on_the_next_leader_is_set_aside(
    site: FileSite, administrator: Administrator
):
    _, outdated = fail_over_to_an_outdated_disk(site)
    assert "another version" in administrator.onebaton("recover").err
    set_aside = find_set_aside(site, administrator)
    assert [*set_aside] == [outdated]
    administrator.onebaton("recover", "--yes", "--discard-copy", set_aside[outdated])
    assert list_set_aside(administrator) == []
    require_intact(site)


def test_the_current_disk_is_kept_if_a_user_has_resumed_the_outdated_one(
    site: FileSite, administrator: Administrator
):
    vm, _ = fail_over_to_an_outdated_disk(site)
    site.complete(operations.resume(site, vm))
    assert "another version" in administrator.onebaton("recover").err
    site.complete(operations.undeploy(site, vm))
    administrator.onebaton("recover")
    current = find_set_aside(site, administrator)[checksum_of(site.read_ledger().disks["undeploy"])]
    administrator.onebaton("recover", "--yes", "--use-copy", current)
    work(site, "undeploy")
    require_intact(site)
