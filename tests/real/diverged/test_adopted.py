"""The adopted servers of the cloud on file storage differ, are repaired, and are cut over.

Each test starts from the result of the previous one.
"""

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.containers import run_script
from tests.e2e.podman_hosts import switch_off, switch_on
from tests.e2e.renames import Renames
from tests.e2e.running import wait_until
from tests.real.administrator import Administrator
from tests.real.diverged.partitions import ROWS, DivergingZone
from tests.real.estate import HAND_BUILT
from tests.real.on_files.conftest import estate  # noqa: F401 - a fixture
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import LATEST

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def diverging(administrator: Administrator) -> DivergingZone:
    adopt_and_bake(administrator, LATEST)
    return DivergingZone(administrator.estate, HAND_BUILT, Renames(administrator.estate, ROWS))


def test_adopt_names_the_server_that_lacks_writes(diverging, administrator, tmp_path):
    (lacking,) = diverging.diverge(1)
    command = administrator.adopt_command("--out", str(tmp_path / "cluster.yaml"))
    out = " ".join(administrator.run_command(command).out.split())
    assert f"the data of {diverging.lab.name_of(lacking)} diverged" in out
    assert (out.count(" diverged "), "onebaton recover" in out) == (1, True)


def test_partitions(diverging: DivergingZone):
    diverging.check_partitions()


def test_an_edit_on_the_leader(diverging: DivergingZone):
    diverging.check_edit()


def test_a_lost_machine(diverging: DivergingZone):
    lab, hosts = diverging.lab, []

    def lose(address: str) -> None:
        hosts.append(f"{lab.name}-{lab.sh(address, 'hostname').strip()}")
        run_script(*hosts, "cp /etc/hosts /var/tmp/hosts")
        switch_off(*hosts)

    diverging.check_lost_machine(lose)
    switch_on(f"onebaton-{lab.name}", *hosts)
    run_script(*hosts, "cat /var/tmp/hosts > /etc/hosts")
    wait_whole(lab, HAND_BUILT)
    diverging.wait_until_settled()
    diverging.require_equal()


def test_a_stopped_zone(diverging: DivergingZone):
    lab = diverging.lab
    servers, state = diverging.servers, "systemctl is-active opennebula || true"
    for address in servers:
        lab.sh(address, "systemctl stop --no-block opennebula")
    # An oned that hangs in its shutdown is killed after 90 s.
    wait_until(
        "the stop of all servers",
        lambda: all(lab.sh(one, state).strip() in ("inactive", "failed") for one in servers),
        timeout_s=300,
        interval_s=1,
    )
    diverging.onebaton("recover")
    wait_whole(lab, HAND_BUILT)
    diverging.wait_until_settled()
    diverging.require_equal()


def test_the_cut_over(diverging: DivergingZone):
    diverging.onebaton("rehearse")
    diverging.onebaton("rollout")
    DivergingZone(diverging.lab, "a", diverging.renames).require_equal()
