"""Each emergency is caused, and ended by the commands of docs/emergencies.md as they are written.

Each test starts from the result of the previous one.
"""

import re
import signal
import textwrap
from collections.abc import Iterator

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.containers import run_script
from tests.e2e.lab import ROOT
from tests.e2e.running import wait_until
from tests.faults.faults import partition, unsupervised
from tests.real.administrator import COMMAND_TIMEOUT_S, FAILED, Administrator
from tests.real.day_two.repository import WRITES_HZ, Repository
from tests.real.estate import HAND_BUILT, find_hosts
from tests.real.failover import TIMEOUT_S, switched_off, wait_for_other_leader, wait_for_virtual_ip
from tests.real.in_use import operations
from tests.real.on_files.checker import require_intact
from tests.real.on_files.test_lost_leader import PROLOG_UNDEPLOY_FAILURE, judge_running
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_as_hosts, spread_logs
from tests.real.packages import LATEST

pytestmark = pytest.mark.timeout(3600)

#: These users leave the only current disks of their VMs on the leader.
STOPPED = ("stop", "undeploy")

#: The node loses the other servers, but not its clients or onebaton.
PARTITION = """nft 'table inet partition {{
    chain input {{ type filter hook input priority -50; ip saddr {{ {others} }} drop; }}; }}'"""

#: It stays in the log of a leader without a majority.
UNACCEPTED_WRITE = "timeout 3 runuser -l oneadmin -c 'onecluster create never-accepted' || true"


def read_steps(heading: str, **names: str) -> list[str]:
    """The commands of each step, with the lab's names in place of the examples."""
    page = (ROOT / "docs/emergencies.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    examples = {"former": "prod-a1", "leader": "prod-a2", "vip": "10.0.0.100", "vm": " 12"}
    for role, name in names.items():
        section = section.replace(examples[role], name)
    return [*map(textwrap.dedent, re.findall(r"```sh\n(.*?)```", section, re.DOTALL))]


def kill_after(administrator: Administrator, line: str, *words: str) -> None:
    with administrator.running(*words, "--verbose") as command:
        command.wait_for_line(line, timeout_s=COMMAND_TIMEOUT_S)
        command.signal(signal.SIGKILL)


def require_healthy(repository: Repository, generation: str) -> None:
    estate = repository.zone.estate
    wait_whole(estate, generation, timeout_s=TIMEOUT_S)
    assert "3 of 3 servers healthy" in repository.sh("onebaton status")
    assert estate.vip_holders() == [estate.leader()]
    repository.zone.require_writes(repository.site.list_servers())
    require_intact(repository.site)


def test_a_failed_cut(repository: Repository, administrator: Administrator):
    work(repository.site, *STOPPED)
    adopt_as_hosts(administrator, LATEST)
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    again, read_logs, verify = read_steps("A failed cut")
    with repository.zone.under_writes("a killed cut", vip_hz=WRITES_HZ):
        kill_after(administrator, "cutting over: last record known", "rollout")
        # Status 1 means that the run has returned to the old front-ends.
        repository.sh(f"{again.strip()} || {{ test $? = {FAILED}\n{read_logs}\n{again} }}")
    repository.sh(read_logs + verify)
    require_healthy(repository, "a")


@pytest.fixture
def _without_supervisors(repository: Repository) -> Iterator[None]:
    estate = repository.zone.estate
    with unsupervised(estate, *estate.addresses("a")):
        yield


def test_a_partition(repository: Repository):
    """The supervisors end it; the page leaves only ``recover``."""
    site, estate = repository.site, repository.zone.estate
    former, servers = estate.leader(), estate.addresses("a")
    spread_logs(site)
    with partition(estate, former, *{*servers} - {former}):
        estate.sh(former, UNACCEPTED_WRITE)
        wait_for_other_leader(estate, former)
        wait_for_virtual_ip(estate)
        estate.call(estate.vip, "one.cluster.allocate", "made-without-the-former-leader")
    wait_whole(estate, "a", timeout_s=TIMEOUT_S)
    repository.sh("onebaton recover; onebaton verify")
    clusters = estate.sh(former, "mariadb opennebula --execute 'SELECT name FROM cluster_pool'")
    assert "made-without-the-former-leader" in clusters
    assert "never-accepted" not in clusters
    require_healthy(repository, "a")


@pytest.mark.usefixtures("_without_supervisors")
def test_a_split_brain(repository: Repository):
    site, estate = repository.site, repository.zone.estate
    # The earlier leader's copies of these disks become outdated.
    work(site, *STOPPED)
    former = estate.leader()
    names = {address: estate.name_of(address) for address in estate.addresses("a")}
    spread_logs(site)
    estate.sh(former, PARTITION.format(others=", ".join(names.keys() - {former})))
    estate.sh(former, UNACCEPTED_WRITE)
    wait_until("two holders", lambda: len(estate.vip_holders()) == 2, interval_s=1)
    (leader,) = {*estate.vip_holders()} - {former}
    look, stop, announce, park, unpark, check = read_steps(
        "A split brain", former=names[former], leader=names[leader], vip=estate.vips[0]
    )
    assert ", ".join(sorted((names[former], names[leader]))) in repository.sh(look, status=FAILED)
    repository.sh(stop + announce)
    # The disks of the stopped VMs cannot cross the partition.
    assert "may have the only copy" in repository.sh(f"exec 2>&1\n{park}", status=FAILED)
    assert estate.vip_holders() == [leader]
    estate.sh(former, "nft delete table inet partition")
    # The former leader's own record must not take the place of this write.
    repository.sh("onebaton exec -- onecluster create made-in-the-partition")
    repository.sh(unpark + check)
    clusters = estate.sh(former, "mariadb opennebula --execute 'SELECT name FROM cluster_pool'")
    assert "made-in-the-partition" in clusters
    assert "never-accepted" not in clusters
    require_healthy(repository, "a")
    for name in STOPPED:
        site.complete(operations.resume(site, site.find("vm", name, -1)))
    require_intact(site)


def test_a_dead_leader(repository: Repository):
    estate, former = repository.zone.estate, repository.zone.estate.leader()
    host = find_hosts(estate)[name := estate.name_of(former)]
    spread_logs(repository.site)
    run_script(host, f"podman kill {name}")
    wait_for_other_leader(estate, former)
    wait_for_virtual_ip(estate)
    look, recover, *others = read_steps("A dead leader", former=name)
    for step in (look, recover):
        repository.sh(step, status=FAILED)
    repository.sh("".join(others))
    require_healthy(repository, "a")


def test_a_missing_disk(repository: Repository):
    site, estate = repository.site, repository.zone.estate
    work(site, "undeploy")
    former, vm = estate.leader(), site.find("vm", "undeploy", -1)
    spread_logs(site)
    with switched_off(estate, former):
        wait_for_other_leader(estate, former)
        wait_for_virtual_ip(estate)
        operations.resume(site, vm)
        wait_until(
            "the prolog's failure",
            lambda: operations.state_of(site.read("vm", vm)) == PROLOG_UNDEPLOY_FAILURE,
            timeout_s=TIMEOUT_S,
        )
    look, *others = read_steps("A missing disk", vm=f" {vm}")
    assert "leads without the files of" in repository.sh(look, status=FAILED)
    repository.sh("".join(others))
    site.complete(operations.Request("resume", "vm", vm, judge_running))
    require_healthy(repository, "a")


def test_an_interrupted_rollback(repository: Repository, administrator: Administrator):
    with repository.zone.under_writes("a killed rollback", vip_hz=WRITES_HZ):
        kill_after(administrator, "rolling back: last writes converted", "rollback", "--yes")
        repository.sh("".join(read_steps("An interrupted rollback")))
    require_healthy(repository, HAND_BUILT)
