"""What front-ends do besides OpenNebula: jobs, proxies and a firewall, through a cut-over and back.

Each test starts from the result of the previous one.
"""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

import pytest
from tests.e2e.running import wait_until
from tests.real.administrator import CHANGES, REFUSED
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import SHARED
from tests.real.in_use.site import IMAGES
from tests.real.on_files.checker import require_intact
from tests.real.on_files.users import SHARED_DATA
from tests.real.on_files.using import adopt_as_hosts, change_leader, working
from tests.real.packages import LATEST

from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.reachability import FILTERED, OPEN, knock

pytestmark = pytest.mark.timeout(3600)

RUNS = "/var/tmp/job-runs"
MOVING = ("baked", "crontab", "timer")
PORTAL = "/etc/nginx/conf.d/portal.conf"
ONEFLOW, ONEGATE = 2474, 5030


def read_runs(estate, job: str) -> dict[int, list[str]]:
    """The machines that have run a job, by minute."""
    rows = map(str.split, estate.sh(estate.hypervisors[0], f"cat {RUNS}").splitlines())
    return grouped(sorted((int(minute), machine) for name, minute, machine in rows if name == job))


def wait_for_runs(estate) -> None:
    """Until three servers have run each job in a minute that has not begun yet."""
    now = int(time.time()) // 60

    def has_run(job: str) -> bool:
        return any(at > now and len(names) == 3 for at, names in read_runs(estate, job).items())

    wait_until("the jobs", lambda: all(map(has_run, MOVING)), timeout_s=150, interval_s=3)


def list_generations(estate, job: str) -> list[str]:
    """Those that have run a job, in order. No minute may be skipped, or run twice."""
    runs = read_runs(estate, job)
    assert [*runs] == [*range(min(runs), max(runs) + 1)], runs
    sides = [{"new" if name[-2] == "a" else "old" for name in names} for names in runs.values()]
    assert all(len(side) == 1 for side in sides), runs
    assert all(len(names) == len({*names}) for names in runs.values()), runs
    return [side for (side,), _ in groupby(sides)]


def remove_proxy(estate, port: int) -> None:
    for address in estate.addresses(HAND_BUILT):
        estate.sh(address, f"sed -i /:{port}/d {PORTAL}; systemctl reload nginx")


def test_a_zone_like_one_deploys_needs_at_most_five_decisions(administrator):
    administrator.adopt("--version", LATEST)
    assert administrator.accept_proposals() <= 5


def test_a_rehearsal_runs_no_job_and_reaches_nothing(estate, administrator):
    def add_duties(address: str) -> None:
        estate.run_script(address, "add_duties.sh", RUNS=RUNS, SUBNET=f"{estate.net}.0/24")

    def decide(inventory: dict) -> None:
        inventory["baked"].remove("/etc/cron.d/host")
        inventory["dropped"].append("/etc/cron.d/host")
        inventory["dropped"].remove("reference:port:9869")
        inventory["declared"]["firewall"].append(f"{ONEGATE}/tcp")

    with ThreadPoolExecutor() as pool:
        list(pool.map(add_duties, estate.addresses(HAND_BUILT)))
    adopt_as_hosts(administrator, LATEST, "--keep", decide=decide)
    node, host = estate.addresses("a")[0], estate.addresses(HAND_BUILT)[0]
    started = "systemctl show --value -p ActiveEnterTimestampMonotonic"
    fence, basic = map(int, estate.sh(node, f"{started} onebaton-isolation sysinit.target").split())
    assert 0 < fence <= basic
    estate.sh(host, "systemctl restart 'onebaton-node-*'")
    wait_for_runs(estate)
    wait_for_runs(estate)
    assert "report-run" in estate.sh(node, "crontab -l -u oneadmin")
    assert estate.sh(node, f"cat {RUNS} 2>/dev/null; findmnt {SHARED}; true") == ""
    assert "refused" in estate.sh(node, "runuser -u oneadmin -- ssh kvm1 true 2>&1; true")


def test_the_plan_refuses_a_proxy_to_sunstone_and_lists_the_jobs(estate, administrator):
    refusal = " ".join(administrator.onebaton("plan", status=REFUSED).err.split())
    assert all(text in refusal for text in ("reference:port:9869", PORTAL, "port 2616"))
    remove_proxy(estate, 9869)
    *moving, staying = json.loads(administrator.onebaton("plan", "--json", status=CHANGES).out)[
        "jobs"
    ]
    names = {line.split()[0].rpartition("/")[2] for line in moving}
    assert names == {"baked", "one-purge", "oneadmin", "report.timer"}
    assert "/etc/cron.d/host" in staying
    assert "logrotate.timer" in staying


def test_a_dead_port_and_an_exposed_one_are_refused_before_the_cut(estate, administrator):
    refusal = " ".join(administrator.onebaton("rollout", status=REFUSED).err.split())
    offered = re.findall(r"--accept-loss ([\w:]+)", refusal)
    assert sorted({*offered}) == [f"exposed:{ONEGATE}", "reference:port:8123"]
    assert all(text in refusal for text in (PORTAL, "the control machine", "kvm1"))
    assert estate.leader() in estate.addresses(HAND_BUILT)
    remove_proxy(estate, 8123)
    with administrator.edit() as settings:
        settings["inventory"]["dropped"].append(f"exposed:{ONEGATE}")


def test_the_jobs_move_at_the_cut(estate, site, zone, administrator):
    site.upload_image(SHARED_DATA, IMAGES, is_persistent=True)
    with zone.under_writes("cut-over", vip_hz=2.0):
        change_leader(site, administrator, "rollout", holding=())
    wait_for_runs(estate)
    assert [list_generations(estate, job) for job in MOVING] == [["old", "new"]] * len(MOVING)
    assert [knock((estate.vips[0], port), 3) for port in (443, ONEFLOW)] == [OPEN, FILTERED]
    assert ["https://portal.test:443", 200] in json.loads(
        (estate.folder / "state/cloud.json").read_text()
    )["note"]["sites"]


def test_a_rollback_moves_them_back(estate, site, zone, administrator):
    with zone.under_writes("rollback", vip_hz=2.0), working(site, absent=["local-persistent"]):
        administrator.onebaton("rollback", "--yes")
    wait_for_runs(estate)
    assert [list_generations(estate, job) for job in MOVING] == [["old", "new", "old"]] * len(
        MOVING
    )
    assert list_generations(estate, "host") == ["old"]
    require_intact(site)
