"""A cloud on file storage goes to 7.4.0, back, and there again, and loses nothing.

Its old front-ends host their successors. Each test starts from the result of the previous one.
"""

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass

import pytest
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.in_use import operations
from tests.real.in_use.site import IMAGES
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import SSH_SYSTEM, FileSite
from tests.real.on_files.users import HABITS, LOCAL_DATA, ON_THE_LEADER, SHARED_DATA, work
from tests.real.on_files.using import adopt_as_hosts, change_leader, working
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

#: Their VMs and images are not used again until the end.
ARCHIVES = ("before-the-cut", "after-the-cut")
#: Every warning of the journey, with what it asks for.
WARNINGS = (
    "/etc/one/sched.conf: SCHED_INTERVAL has no effect any more: .* see SCHED_MAX_WND_TIME",
    "kvm.*: the package step also installs .*ruby-grpc.* set hypervisors.command",
    "kvm.: `apt upgrade` would downgrade to 6.10.0-1: remove that pin",
    "/etc/one/oned.conf was edited on .* Make the same change on the old servers",
    ".* had edits that fe. lacks, in /etc/one/oned.conf. .* make them again",
)


@dataclass(frozen=True)
class Journey:
    site: FileSite
    zone: Zone
    administrator: Administrator

    def hand_over(self, name: str, *words: str, led_by: list[str], holding: Sequence[str]) -> None:
        """Edit ``oned.conf``, run a command that changes the leader, and check everything."""
        self.site.edit_oned_conf()
        with self.zone.under_writes(name, vip_hz=2.0):
            change_leader(self.site, self.administrator, *words, holding=holding)
        if "rollback" in words:
            self.site.leave_edits(LATEST)
        require_intact(self.site)
        self.zone.verify(led_by[-1], FIRST if led_by[-1] == HAND_BUILT else LATEST, led_by=led_by)
        self.administrator.onebaton("verify")

    def remove_generation(self, command: str) -> None:
        self.site.edit_oned_conf()
        with working(self.site):
            self.administrator.onebaton(command, "--yes")
        require_intact(self.site)
        self.administrator.onebaton("verify")


@pytest.fixture(scope="module")
def journey(site: FileSite, zone: Zone, administrator: Administrator) -> Journey:
    return Journey(site, zone, administrator)


def archive_on_leader(site: FileSite, name: str) -> None:
    """Leave an undeployed VM, and an image in a new datastore, on the leader's own disk."""
    site.upload_image(name, site.add_local_datastore(name))
    site.write(vm := site.create_vm(name, SSH_SYSTEM))
    site.complete(operations.undeploy(site, vm))


def test_users_fill_the_cloud(site: FileSite):
    site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    site.add_router("old-router")
    site.upload_image(LOCAL_DATA, site.add_local_datastore("local"), is_persistent=True)
    archive_on_leader(site, ARCHIVES[0])
    work(site, *HABITS)
    require_intact(site)


def test_adopt(administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)
    plan = json.loads(administrator.onebaton("plan", "--json", status=CHANGES).out)
    (fault,) = (text for text in plan["warnings"] if text.startswith("with OpenNebula"))
    assert "`onevrouter chmod`" in fault
    administrator.onebaton("verify")


def test_first_cut_over(journey: Journey):
    journey.hand_over("cut-over", "rollout", led_by=[HAND_BUILT, "a"], holding=[])


def test_switch_over_during_a_backup_and_a_migration(journey: Journey):
    holding = ["snapshot-backup", "live-migrate"]
    journey.hand_over("switchover", "switchover", led_by=["a", "a"], holding=holding)


def test_users_fill_the_new_leaders_disk(site: FileSite):
    archive_on_leader(site, ARCHIVES[1])
    site.add_router("new-router")
    # The old servers' copies of these disks become outdated.
    work(site, *ON_THE_LEADER)
    require_intact(site)


def test_only_a_hook_that_the_old_servers_lack_is_an_obstacle(
    site: FileSite, administrator: Administrator
):
    program = "/var/tmp/late-hook"
    for address in site.list_servers():
        site.estate.sh(address, f"install /bin/true {program}")
    template = f"NAME = late\nTYPE = api\nCALL = one.vdc.rename\nCOMMAND = {program}"
    hook = site.call("hook.allocate", template)
    checked = administrator.run("rollback", "--check", "--json")
    site.call("hook.delete", hook)
    assert checked.status == REFUSED, checked
    found = json.loads(checked.out)
    assert [one["id"] for one in found["obstacles"]] == ["hook:late"]
    assert "fsck" not in [one["id"] for one in found["not_proved"]]
    assert "edited-file" in [one["id"] for one in found["warnings"]]


def test_roll_back(journey: Journey):
    journey.hand_over("rollback", "rollback", "--yes", led_by=["a", HAND_BUILT], holding=["stop"])


def test_abort(site: FileSite, journey: Journey):
    journey.remove_generation("abort")
    assert site.estate.containers() == []


def test_second_cut_over(site: FileSite, journey: Journey):
    work(site, "undeploy", "snapshot-backup", "cbt-backup")
    holding = ["local-persistent"]
    journey.hand_over("second cut-over", "rollout", led_by=[HAND_BUILT, "a"], holding=holding)


def test_finalize(journey: Journey):
    journey.remove_generation("finalize")


def test_replace_the_leader(site: FileSite, journey: Journey):
    work(site, "stop", "local-persistent", "suspend")
    words = "replace", site.estate.name_of(site.estate.leader()), "--yes"
    journey.hand_over("replace", *words, led_by=["a", "a"], holding=["undeploy"])


def test_roll_to_a_new_image(journey: Journey):
    journey.administrator.onebaton("bake", "--force")
    journey.hand_over("roll", "rollout", led_by=["a", "b"], holding=["cold-migrate", "stop"])


def test_everything_is_usable(site: FileSite):
    work(site, *HABITS)
    for name in ARCHIVES:
        site.complete(operations.resume(site, site.find("vm", name, -1)))
        site.create_vm(f"from-{name}", SSH_SYSTEM, image=name)
    require_intact(site, restores_all=True)


def test_each_warning_is_expected(administrator: Administrator):
    printed = {
        *re.findall(r"(?m)^(?:[\d:]+  )?warning: (.*)", administrator.transcript.read_text())
    }
    unexpected = [text for text in printed if not any(re.match(one, text) for one in WARNINGS)]
    missing = [one for one in WARNINGS if not any(re.match(one, text) for text in printed)]
    assert (unexpected, missing) == ([], [])
