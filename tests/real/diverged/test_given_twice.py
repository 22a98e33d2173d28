"""A server skips a lease, leads, and gives the address out again.

A partition does not let a test choose the skipped records. So the follower's database is put into
the state that a skip leaves: the rows as they were before, and the records marked as unapplied.
"""

import base64
import contextlib
import shlex
import time
import zlib
from collections.abc import Iterator

import pytest
from tests.e2e.running import wait_until
from tests.real.administrator import FAILED, Administrator
from tests.real.estate import Estate
from tests.real.failover import TIMEOUT_S, wait_for_virtual_ip
from tests.real.in_use import operations
from tests.real.lab import LOGS, open_estate
from tests.real.on_files.site import SSH_SYSTEM, FileEstate, FileSite, build_file_site
from tests.real.packages import Packages

from onebaton.core.errors import OnebatonError
from onebaton.core.model.secret import Secret
from onebaton.machines.oned.api import OneZone

pytestmark = pytest.mark.timeout(1800)

COUNTS = ("network_pool", "cluster_vnc_bitmap", "user_quotas")
STATEMENT = "UNCOMPRESS(CONCAT(X'00001000', FROM_BASE64(sqlcmd)))"
MARKS = "SELECT COUNT(*) FROM logdb WHERE applied = 0 AND log_index < (SELECT MAX(log_index) FROM logdb WHERE applied = 1)"  # noqa: E501
NIC = "NIC = [ NETWORK = private ]"


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[FileEstate]:
    with open_estate(build_file_site, packages, LOGS / "test_given_twice", FileEstate) as made:
        yield made


@pytest.fixture(scope="module")
def site(estate: FileEstate) -> FileSite:
    return FileSite(estate)


def query(estate: Estate, address: str, statement: str) -> str:
    return estate.sh(address, f"mariadb -N opennebula -e {shlex.quote(statement)}").strip()


@contextlib.contextmanager
def skipping(estate: Estate, follower: str) -> Iterator[None]:
    """The follower skips the block's writes to the counts."""
    time.sleep(2)
    first = query(estate, follower, "SELECT MAX(log_index) FROM logdb WHERE applied = 1")
    estate.sh(follower, f"mariadb-dump opennebula {' '.join(COUNTS)} > /var/tmp/counts.sql")
    yield
    time.sleep(2)
    estate.sh(follower, "mariadb opennebula < /var/tmp/counts.sql")
    chosen = f"LEFT({STATEMENT}, 40) REGEXP '{'|'.join(COUNTS)}'"
    query(estate, follower, f"UPDATE logdb SET applied = 0 WHERE log_index > {first} AND {chosen}")  # noqa: S608


def elect(site: FileSite, chosen: str) -> None:
    """The leader crashes, and heartbeats keep the other follower from standing for election."""
    estate, api = site.estate, OneZone(Secret(site.estate.session))
    former, term = estate.leader(), estate.raft(chosen)["TERM"]
    (other,) = {*site.list_servers()} - {former, chosen}
    estate.sh(former, "systemctl kill --signal KILL opennebula")

    def leads() -> bool:
        with contextlib.suppress(OnebatonError):
            api.heartbeat(estate.endpoint(other), term)
        return estate.leader() == chosen

    wait_until("its election", leads, timeout_s=TIMEOUT_S, interval_s=0.5)
    wait_until("the former leader", lambda: estate.raft(former), timeout_s=TIMEOUT_S, interval_s=1)
    wait_for_virtual_ip(estate)


def start_vm(site: FileSite, name: str) -> int:
    vm = site.allocate_vm(name, SSH_SYSTEM, "", NIC)
    site.complete(operations.place(site, vm, SSH_SYSTEM))
    return vm


def address_of(site: FileSite, vm: int) -> str:
    return site.read("vm", vm).findtext("TEMPLATE/NIC/IP")


def change_nic(site: FileSite, vm: int, method: str, argument: int | str) -> None:
    site.call(method, vm, argument)
    wait_until(method, lambda: operations.state_of(site.read("vm", vm)) == operations.POWEROFF)


def count_marks(site: FileSite) -> int:
    return sum(int(query(site.estate, server, MARKS)) for server in site.list_servers())


def test_an_address_is_given_out_twice(site: FileSite, administrator: Administrator):
    estate, leader = site.estate, site.estate.leader()
    administrator.adopt()
    administrator.accept_proposals()
    start_vm(site, "first")
    follower = next(server for server in site.list_servers() if server != leader)
    with skipping(estate, follower):
        start_vm(site, "second")
    image = site.read("image", site.find("image", "ssh-base")).findtext("SOURCE")
    estate.copy(leader, follower, image)
    elect(site, follower)
    third = start_vm(site, "third")
    assert address_of(site, third) == address_of(site, site.find("vm", "second", -1))


def test_recover_names_both_vms_and_keeps_the_marks(site: FileSite, administrator: Administrator):
    second, third = (site.find("vm", name, -1) for name in ("second", "third"))
    named = (
        f"VM {second} (second) and VM {third} (third) have the address {address_of(site, third)}"
    )
    for _ in range(2):
        error = administrator.onebaton("recover", "--yes", status=FAILED).err
        assert named in " ".join(error.split())
        administrator.onebaton("verify", status=FAILED)
        administrator.onebaton("status", status=FAILED)
        assert count_marks(site)


def test_the_remedy_leads_to_right_counts(site: FileSite, administrator: Administrator):
    third = site.find("vm", "third", -1)
    site.complete(operations.power_off(site, third))
    change_nic(site, third, "vm.detachnic", 0)
    administrator.onebaton("recover", "--yes")
    change_nic(site, third, "vm.attachnic", NIC)
    administrator.onebaton("status")
    assert count_marks(site) == 0
    vms = [site.find("vm", name, -1) for name in ("first", "second", "third")]
    vms.append(start_vm(site, "fourth"))
    leases = site.read("vn", site.find("vn", "private")).iterfind(".//LEASE")
    held = {lease.findtext("IP"): int(lease.findtext("VM")) for lease in leases}
    assert (held, len(held)) == ({address_of(site, vm): vm for vm in vms}, 4)
    user = site.read("user", int(site.read("vm", third).findtext("UID")))
    assert user.findtext("VM_QUOTA/VM/VMS_USED") == "4"
    bitmap = query(site.estate, site.estate.leader(), "SELECT map FROM cluster_vnc_bitmap")
    ports = [int(site.read("vm", vm).findtext("TEMPLATE/GRAPHICS/PORT")) for vm in vms]
    assert int(zlib.decompress(base64.b64decode(bitmap)), 2) == sum(1 << port for port in ports)
