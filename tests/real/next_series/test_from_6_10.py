"""6.10.0 to 7.6 in one rollout. Each test starts from the result of the previous one."""

import pytest
from tests.real.administrator import CHANGES, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.next_series.journey import FORMER, MOVED, RULES, Journey
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import NEXT

pytestmark = pytest.mark.timeout(3600)
FROM = "6.10.0"


def test_users_fill_the_cloud(journey: Journey):
    journey.start_vm("first", 0, has_tpm=False)
    journey.site.call("vm.update", journey.start_vm("second", 1, has_tpm=False), "LABELS = Tax", 1)
    work(journey.site, "undeploy", "cbt-backup")


def test_the_plan_names_the_label(administrator: Administrator):
    adopt_as_hosts(administrator, NEXT)
    plan = " ".join(administrator.onebaton("plan", status=CHANGES).out.split())
    assert "1 label: Tax" in plan


def test_before_the_cut(journey: Journey, administrator: Administrator):
    administrator.onebaton("hypervisors", "upgrade")
    journey.require_hosts(NEXT, FROM, FORMER)


def test_cut_over(journey: Journey):
    journey.change_leader("cut-over", "rollout", led_by=[HAND_BUILT, "a"], release=NEXT)
    journey.start_vm("sealed", 0, has_tpm=True)
    work(journey.site, "undeploy", "cbt-backup", "live-migrate")
    journey.require_hosts(NEXT, NEXT, MOVED)


def test_finalize(journey: Journey, administrator: Administrator):
    assert all(RULES in found for found in journey.list_rules())
    administrator.onebaton("finalize", "--yes")
    assert journey.list_rules() == ["", ""]
    journey.require_hosts(NEXT, NEXT, MOVED)
