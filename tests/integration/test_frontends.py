"""Front-ends on real machines: two containers with systemd, sshd, MariaDB and oned.

The tests go down one road, from bare machines to a leader that is cut off, and each begins
where the one before it ended.
"""
# ruff: noqa: S608 - statements of the tests' own

import base64
import socket
import threading
import time
from collections.abc import Iterator

import pytest
from tests.integration.frontend_lab import (
    PASSWORD,
    ROOT,
    VERSION,
    Lab,
    endpoint,
    found_zone,
    front_ends,
    wait_for,
)

from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import Server
from onebaton.core.process import ProgramError
from onebaton.machines.node.drivers.stale_database import find_misplaced_vms
from onebaton.machines.node.inspection.facts import facts_script
from onebaton.machines.node_files.changes import IMAGE_ARCHIVE

pytestmark = pytest.mark.integration
ANY_ADDRESS = "0.0.0.0"  # noqa: S104 - in a container of the lab


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("fe"), 2) as lab:
        yield lab


@pytest.fixture
def one(lab: Lab) -> SshTarget:
    return lab.hosts[0]


@pytest.fixture
def two(lab: Lab) -> SshTarget:
    return lab.hosts[1]


def test_machines_become_ready_and_say_what_they_are(lab, one, two):
    for host in (one, two):
        lab.frontends.wait_ready(host, timeout_s=60)
    gone = SshTarget("gone", one.address.rsplit(".", 1)[0] + ".99")
    facts = lab.frontends.facts_of([one, two, gone])
    assert facts[one.name].package_version.startswith(VERSION)
    assert facts[one.name].database is None
    assert facts[one.name].schema is None
    assert not facts[one.name].oned_active
    assert not facts[one.name].oned_enabled
    assert not facts[one.name].oned_masked
    assert not facts[one.name].holds_vip
    assert facts[one.name].known_servers == frozenset()
    assert facts[one.name].disk_free_bytes > 1_000_000
    assert "does not answer over ssh" in facts["gone"].reason


def test_a_new_zone_is_founded(lab, one):
    found_zone(lab, one)
    facts = lab.frontends.facts(one)
    assert facts.oned_active
    assert facts.oned_enabled
    assert facts.server_id == 0
    assert facts.election_timeout_ms == 1000
    assert facts.known_servers == {f"0@{one.address}"}
    assert facts.cluster == "lab"
    assert facts.schema == Schema("6.10.0", "6.10.0")
    assert facts.database.last_applied >= 0
    wait_for(lambda: lab.frontends.facts(one).holds_vip, "the leader to hold the VIP")


def test_its_configuration_is_ours_and_the_rest_the_packages(lab, one):
    modes = lab.sh(one, "cd /etc/one; stat -c '%U:%G %a %n' oned.conf monitord.conf; ls")
    assert "root:oneadmin 640 oned.conf" in modes
    assert "root:oneadmin 640 monitord.conf" in modes
    assert "oned.conf.onebaton-dist" in modes
    changed = lab.sh(one, "cd /etc/one; diff oned.conf.onebaton-dist oned.conf", check=False)
    removed = [line for line in changed.splitlines() if line.startswith("<")]
    assert removed
    assert not any("MAD" in line or "LOG " in line for line in removed)
    assert lab.vip.address in lab.sh(one, "grep MONITOR_ADDRESS /etc/one/monitord.conf")


def test_a_service_that_listens_elsewhere_is_not_one_of_the_virtual_ip(lab, one):
    def is_listed(address: str) -> bool:
        listener = f"timeout 60 python3 -m http.server --bind {address} --directory /srv 13013"
        lab.sh(one, f"systemd-run --quiet --collect --unit listener {listener}")
        wait_for(lambda: lab.sh(one, "ss -Hltn sport = :13013"), "the listener")
        found = lab.frontends.facts(one).service_ports
        lab.sh(one, "systemctl stop listener")
        return ("oneform", 13013) in found

    lab.sh(one, "echo ':port: 13013' > /etc/one/oneform-server.conf")
    try:
        assert ("oneform", 13013) in lab.frontends.facts(one).service_ports
        addresses = (ANY_ADDRESS, lab.vip.address, "127.0.0.1", one.address)
        assert [is_listed(address) for address in addresses] == [True, True, False, False]
    finally:
        lab.sh(one, "rm /etc/one/oneform-server.conf")


def test_no_password_leaves_with_the_facts(lab, one):
    password = lab.sh(one, "cat /var/lib/onebaton/db-password")
    assert len(password) >= 32
    assert lab.sh(one, f"grep -c '{password}' /etc/one/oned.conf") == "1"
    script = facts_script(vips=lab.vip.address, database="opennebula")
    said = lab.ssh.run(one, script, timeout_s=20, what="looking").stdout
    config = dict(line.split("=", 1) for line in said.splitlines() if "=" in line)["config"]
    assert password not in said
    assert password not in base64.b64decode(config).decode()
    assert "ELECTION_TIMEOUT_MS" in base64.b64decode(config).decode()


def test_a_password_once_made_is_kept(lab, two):
    lab.frontends.configuration.configure(two, server_id=1, election_timeout_ms=5000)
    first = lab.sh(two, "cat /var/lib/onebaton/db-password")
    lab.frontends.configuration.configure(two, server_id=2, election_timeout_ms=6000)
    assert lab.sh(two, "cat /var/lib/onebaton/db-password") == first
    facts = lab.frontends.facts(two)
    assert (facts.server_id, facts.election_timeout_ms) == (2, 6000)
    # Known servers are what the next start learns, and there was none.
    assert facts.known_servers == frozenset()


def test_what_must_not_be_touched_is_refused(lab, one):
    with pytest.raises(RefusedError, match="has a database 'opennebula' with tables"):
        lab.frontends.database.create_database(one)
    with pytest.raises(RefusedError, match="oned runs on"):
        lab.frontends.database.seed(one, [one], timeout_s=30)


def test_secrets_arrive_and_the_old_ones_are_kept_aside(lab, one, two):
    before = lab.frontends.facts(two).secret_digest
    lab.sh(one, "echo extra > /var/lib/one/.one/sunstone_auth")
    lab.frontends.secrets.copy_secrets(one, [two])
    ours, theirs = (lab.frontends.facts(host).secret_digest for host in (one, two))
    assert ours == theirs != before
    assert lab.sh(two, "cat /var/lib/one/.one/one_auth") == f"oneadmin:{PASSWORD}"
    modes = lab.sh(two, "cd /var/lib/one; stat -c '%U:%G %a' .one .one/one_auth .one/sunstone_auth")
    assert modes.split("\n") == ["oneadmin:oneadmin 700", *["oneadmin:oneadmin 600"] * 2]
    if before is not None:
        assert lab.sh(two, "stat -c %a /var/lib/one/.onebaton-aside/.one") == "700"
    lab.frontends.secrets.copy_secrets(one, [two])


def test_secrets_are_never_missing_while_they_are_replaced(lab, one, two):
    lab.frontends.secrets.copy_secrets(one, [two])
    lab.sh(two, "cd /var/lib/one/.one; touch stale_auth .stale; mkdir stale")
    watch = "while [ -s /var/lib/one/.one/one_auth ]; do :; done"
    lab.sh(two, f"systemd-run --quiet --collect --unit watch timeout 120 sh -c '{watch}'")
    for _ in range(3):
        lab.frontends.secrets.copy_secrets(one, [two])
    assert lab.sh(two, "systemctl is-active watch; systemctl stop watch || true") == "active"
    listing = "ls -A /var/lib/one/.one"
    assert lab.sh(two, listing) == lab.sh(one, listing)


def test_a_network_file_system_is_mounted_on_new_machines_too(lab, one, two):
    place = "/var/lib/one/datastores"
    # Only its name is that of a file system on a network.
    lab.sh(one, f"mkdir -p {place}; echo 'nas:/one {place} tmpfs nosuid 0 0' >> /etc/fstab")
    lab.ssh.run(one, f"mount {place}", timeout_s=10, what="mounting")
    pack = (
        f"mkdir -p /usr/share/onebaton; tar -C / -czf {IMAGE_ARCHIVE} etc/one var/lib/one/remotes"
    )
    for host in (one, two):
        lab.sh(host, pack)
    for _ in range(2):
        lab.frontends.configuration.inherit_configuration(one, [two], accepted=())
        assert lab.sh(two, f"findmnt -n -o SOURCE,FSTYPE {place}").split() == ["nas:/one", "tmpfs"]
        assert lab.sh(two, "grep -c nas: /etc/fstab") == "1"
    lab.sh(one, f"sed -i 's/tmpfs/nfs/; s,{place},{place}/9,' /etc/fstab; mkdir {place}/9")
    lab.ssh.run(one, f"mount -t tmpfs nas:/9 {place}/9", timeout_s=10, what="mounting")
    with pytest.raises(StepFailedError, match="cannot mount") as caught:
        lab.frontends.configuration.inherit_configuration(one, [two], accepted=())
    assert "nfs-common" in (caught.value.resolution or "")
    assert lab.sh(two, "grep -c nas: /etc/fstab") == "1"
    lab.frontends.configuration.inherit_configuration(one, [two], accepted=("/etc/fstab",))
    for host in (one, two):
        lab.ssh.run(host, f"umount -R {place}", timeout_s=10, what="unmounting")
        lab.sh(host, f"sed -i /nas:/d /etc/fstab; rm {IMAGE_ARCHIVE}")


def test_a_new_zone_has_a_way_to_its_hypervisors(lab, one, two):
    # No image holds what the packages made.
    lab.sh(one, "rm -r /var/lib/one/.ssh; mkdir -p /usr/share/one/ssh")
    lab.sh(one, "echo 'StrictHostKeyChecking accept-new' > /usr/share/one/ssh/config")
    lab.frontends.secrets.set_password(one, "oneadmin", Secret(PASSWORD))
    look = (
        "cd /var/lib/one/.ssh; stat -c '%U %a %n' id_rsa config; ssh-keygen -l -f id_rsa; "
        "cat authorized_keys"
    )
    made = lab.sh(one, look)
    assert made.startswith("oneadmin 600 id_rsa\noneadmin 600 config\n3072 ")
    lab.frontends.secrets.set_password(one, "oneadmin", Secret(PASSWORD))
    assert lab.sh(one, look) == made
    lab.frontends.secrets.copy_secrets(one, [two])
    login = f"runuser -u oneadmin -- ssh -n -o BatchMode=yes {one.address} id -un"
    assert lab.sh(two, login) == "oneadmin"


def test_virtual_machines_are_compared_with_what_hypervisors_run(lab, one, two):
    """The second machine stands for a hypervisor that runs 5 and 6; 5 should be elsewhere."""
    virsh = "#!/bin/sh\nprintf 'one-5\\none-6\\nsomebody-elses\\n'\n"
    lab.sh(two, f"cat > /usr/local/bin/virsh <<'END'\n{virsh}END\nchmod +x /usr/local/bin/virsh")
    gone = f"{one.address.rpartition('.')[0]}.99"
    place = (
        "<VM><DEPLOY_ID>0b0e1c5a-0000-4000-8000-000000000001</DEPLOY_ID>"
        "<HISTORY_RECORDS><HISTORY><HOSTNAME>{}</HOSTNAME></HISTORY></HISTORY_RECORDS></VM>"
    )
    machines = f"(5, '{place.format(gone)}', 3, 3), (6, '{place.format(two.address)}', 3, 3)"
    hosts = ", ".join(
        f"({number}, '{address}', '<HOST><VM_MAD>kvm</VM_MAD></HOST>', 2)"
        for number, address in ((1, two.address), (2, gone))
    )
    fill = (
        f"INSERT INTO vm_pool (oid, body, state, lcm_state) VALUES {machines}; "
        f"INSERT INTO host_pool (oid, name, body, state) VALUES {hosts}"
    )
    lab.sh(one, f'mariadb opennebula -e "{fill}"')
    try:
        told = find_misplaced_vms(lab.ssh, one, "opennebula")
    finally:
        lab.sh(one, "mariadb opennebula -e 'DELETE FROM vm_pool; DELETE FROM host_pool'")
    assert told == (
        f"{gone} does not answer: its virtual machines are unknown",
        f"virtual machine 5 runs on {two.address}; OpenNebula expects it on {gone}",
    )


def test_mariadb_gets_a_buffer_for_the_database_that_it_is_seeded_with(lab, one, two):
    buffer = "mariadb -N -e 'SELECT @@innodb_buffer_pool_size >> 20'"
    assert int(lab.sh(two, buffer)) == 128
    lab.sh(
        one,
        "mariadb opennebula -e 'CREATE TABLE large SELECT REPEAT(MD5(seq), 32768) AS body "
        "FROM seq_1_to_160; ANALYZE TABLE large'",
    )
    limits = lab.sh(two, "ls /sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes} || true")
    try:
        for limit in limits.split():
            # A quarter of this is less than the database.
            pretend = f"echo {576 << 20} > /run/limit; mount --bind /run/limit {limit}"
            lab.ssh.run(two, pretend, timeout_s=10, what="mounting")
            lab.frontends.database.seed(one, [two], timeout_s=120)
            lab.ssh.run(two, f"umount {limit}", timeout_s=10, what="unmounting")
            assert 144 <= int(lab.sh(two, buffer)) < 160, "the container's limit was ignored"
        lab.frontends.database.seed(one, [two], timeout_s=120)
    finally:
        lab.sh(one, "mariadb opennebula -e 'DROP TABLE large'")
    assert int(lab.sh(two, buffer)) >= 160


@pytest.mark.parametrize("status", [0, 1])
def test_a_dump_that_breaks_off_is_not_accepted(lab, one, two, status):
    # Before the real program in PATH: half a dump, with and without an error.
    lab.sh(
        one,
        "printf '#!/bin/sh\\necho \"CREATE TABLE t (a INT);\"\\nexit %s\\n' "
        f"{status} > /usr/local/sbin/mariadb-dump; chmod 755 /usr/local/sbin/mariadb-dump",
    )
    try:
        with pytest.raises(StepFailedError, match="could not be seeded") as caught:
            lab.frontends.database.seed(one, [two], timeout_s=30)
        assert f"{two.name}: the dump is truncated" in caught.value.details[0]
        assert len(caught.value.details) == 1 + status
    finally:
        lab.sh(one, "rm /usr/local/sbin/mariadb-dump")
    assert lab.frontends.facts(two).database is None
    assert lab.sh(two, "ls /var/lib/onebaton/seed.json", check=False) == ""


def test_one_lost_target_does_not_keep_the_other_from_being_seeded(lab, one, two):
    gone = SshTarget("gone", two.address.rsplit(".", 1)[0] + ".99")
    with pytest.raises(UnavailableError, match="gone"):
        lab.frontends.database.seed(one, [gone, two], timeout_s=30)
    # Found out before anything was changed.
    assert lab.frontends.facts(two).database is None


def test_a_node_joins_while_the_zone_writes_and_nothing_is_lost(lab, one, two):
    fe = lab.frontends
    acknowledged: list[int] = []
    stop = threading.Event()

    def write() -> None:
        while not stop.is_set():
            acknowledged.append(lab.write(one, f"d{len(acknowledged)}"))
            time.sleep(0.02)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        time.sleep(0.5)
        fe.database.seed(one, [two], timeout_s=60)
        assert '"last_applied": ' in lab.sh(two, "cat /var/lib/onebaton/seed.json")
        assert any("MiB sent" in text for text in lab.reporter.waits)
        time.sleep(0.3)
        assert fe.raft.ship_log(one, two) > 0
        position, ours = fe.raft.table_checksums(one)
        fe.raft.ship_log(one, two, up_to=position.last_applied)
        reached, theirs = fe.raft.table_checksums(two)
        assert reached.last_applied == position.last_applied
        assert ours == theirs
        assert "document_pool" in ours
        server = f'SERVER=[NAME="{two.name}",ENDPOINT="{endpoint(two)}"]'
        assert lab.call(one, "one.zone.addserver", 0, server)[0]
        servers = [Server(i, host.name, endpoint(host)) for i, host in enumerate((one, two))]
        fe.configuration.configure(two, server_id=1, election_timeout_ms=5000, servers=servers)
        fe.raft.ship_log(one, two)
        # Another machine had this address, and the leader has spoken to it.
        another = f"{two.address} dev eth0 lladdr 02:00:00:00:00:01"
        lab.sh(one, f"ip neighbour replace {another} nud reachable")
        fe.service.start(two, timeout_s=60)
        assert "02:00:00:00:00:01" not in lab.sh(one, f"ip neighbour show {two.address}")
        wait_for(lambda: lab.raft(two)["STATE"] == 2, "the new node to follow")
        time.sleep(0.5)
        (here, ours), (there, theirs) = fe.raft.checksums_at_equal_index(one, two)
        assert here.last_applied == there.last_applied
        assert ours == theirs
    finally:
        stop.set()
        writer.join()
    wait_for(lambda: lab.raft(two)["LOG_INDEX"] == lab.raft(one)["LOG_INDEX"], "the same log")
    facts = fe.facts(two)
    assert facts.known_servers == {server.known_as for server in servers}
    assert facts.server_id == 1
    held = lab.sh(two, "mariadb -N opennebula -e 'SELECT oid FROM document_pool'").split()
    assert {str(oid) for oid in acknowledged[:-1]} <= set(held)
    assert len(acknowledged) > 20


def test_stop_with_a_mask_lasts_and_start_takes_it_back(lab, two):
    fe = lab.frontends
    # Asked kindly, it would never end.
    lab.sh(two, "kill -STOP $(systemctl show -p MainPID --value opennebula)")
    fe.service.stop(two, mask=True, timeout_s=60)
    facts = fe.facts(two)
    assert facts.oned_masked
    assert not facts.oned_active
    assert "masked" in lab.sh(two, "systemctl start opennebula 2>&1", check=False)
    fe.service.stop(two, mask=True, timeout_s=60)
    fe.service.start(two, timeout_s=60)
    facts = fe.facts(two)
    assert facts.oned_active
    assert facts.oned_enabled
    assert not facts.oned_masked
    fe.service.start(two, timeout_s=60)


def test_who_does_not_reach_whom_is_seen(lab, one, two):
    fe = lab.frontends
    gone = SshTarget("gone", one.address.rsplit(".", 1)[0] + ".99")
    assert fe.unreached(one, gone, [2633, 2634]) == (2633, 2634)
    assert fe.unreached(one, two, [2633, 2634]) == ()
    lab.sh(
        two,
        "nft 'add table inet fault;"
        " add chain inet fault input { type filter hook input priority 0; };"
        f" add rule inet fault input ip saddr {one.address} tcp dport 2633 drop'",
    )
    assert fe.unreached(one, two, [2633, 2634]) == (2633,)
    assert fe.unreached(two, one, [2633]) == ()
    lab.sh(two, "nft delete table inet fault")
    # A machine that refuses is there, and one that had its address before is forgotten.
    fe.service.stop(two, mask=False, timeout_s=60)
    another = f"{two.address} dev eth0 lladdr 02:00:00:00:00:01"
    lab.sh(one, f"ip neighbour replace {another} nud reachable")
    assert fe.unreached(two, one, [2633]) == ()
    assert fe.unreached(one, two, [2633]) == ()
    fe.service.start(two, timeout_s=60)


def test_the_web_services_of_a_node_start_with_its_oned(lab, two):
    unit = "[Service]\\nExecStart=/bin/sleep infinity\\n[Install]\\nWantedBy=multi-user.target\\n"
    names = ("opennebula-fireedge", "opennebula-sunstone")
    for name in names:
        lab.sh(two, f"printf '{unit}' > /lib/systemd/system/{name}.service")
    lab.sh(two, "systemctl daemon-reload; systemctl enable opennebula-fireedge")
    lab.frontends.service.stop(two, mask=False, timeout_s=60)
    lab.frontends.service.start(two, timeout_s=60)
    states = [lab.sh(two, f"systemctl is-active {name}", check=False) for name in names]
    assert states == ["active", "inactive"]
    lab.sh(two, "systemctl disable --now opennebula-fireedge; rm /lib/systemd/system/*sunstone*")
    lab.sh(two, "rm /lib/systemd/system/opennebula-fireedge.service; systemctl daemon-reload")


def test_services_of_the_leader_go_with_it(lab, two):
    unit = "[Service]\\nExecStart=/bin/sleep infinity\\n[Install]\\nWantedBy=multi-user.target\\n"
    names = ("opennebula-hem", "opennebula-form", "opennebula-ks")
    for name in names:
        lab.sh(two, f"printf '{unit}' > /lib/systemd/system/{name}.service")
    lab.sh(two, "systemctl daemon-reload")
    # The part of an image's provisioning that enables services.
    script = (ROOT / "packer/provision/30-node.sh").read_text()
    loop, _, _ = script.partition("for package in ")[2].partition("\ndone\n")
    packages = "opennebula-form=1 opennebula-ks=1"
    lab.sh(two, f"ONEBATON_PACKAGES='{packages}'\nfor package in {loop}\ndone")
    # What the vendor's hook does on a new leader: it does not know opennebula-ks.
    lab.sh(two, "systemctl daemon-reload; systemctl start opennebula-hem")
    lab.sh(two, "systemctl is-enabled opennebula-form && systemctl start opennebula-form")

    def active() -> list[str]:
        return [lab.sh(two, f"systemctl is-active {name}", check=False) for name in names]

    assert active() == ["active"] * 3
    # And on a follower.
    lab.sh(two, "systemctl stop opennebula-hem")
    wait_for(lambda: active() == ["inactive", "active", "inactive"], "opennebula-ks to end")
    lab.sh(two, "systemctl start opennebula-hem")
    lab.frontends.service.stop(two, mask=False, timeout_s=60)
    wait_for(lambda: active() == ["inactive"] * 3, "the leader's services to end")
    lab.sh(two, "rm -r /etc/systemd/system/opennebula-hem.service.d")
    for name in names:
        lab.sh(two, f"systemctl disable {name}; rm /lib/systemd/system/{name}.service")
    lab.sh(two, "systemctl daemon-reload")
    lab.frontends.service.start(two, timeout_s=60)


def test_an_oned_that_does_not_stop_kindly_is_killed(lab, two):
    lab.sh(two, "pid=$(systemctl show -p MainPID --value opennebula); kill -STOP $pid")
    # A kind stop of a process that hears nothing would take systemd's 180 s, and raise here.
    lab.frontends.service.stop(two, mask=False, timeout_s=20)
    assert not lab.frontends.facts(two).oned_active
    assert lab.sh(two, "ls /var/lock/one/one", check=False) == ""


def test_a_unit_of_the_administrators_own_is_kept_from_starting_too(lab, two):
    fe = lab.frontends
    lab.sh(two, "cp /lib/systemd/system/opennebula.service /etc/systemd/system/")
    lab.sh(two, "systemctl daemon-reload")
    fe.service.stop(two, mask=True, timeout_s=60)
    assert fe.facts(two).oned_masked
    lab.sh(two, "systemctl start opennebula", check=False)
    assert not fe.facts(two).oned_active
    # The file is still the administrator's.
    assert "ExecStart" in lab.sh(two, "cat /etc/systemd/system/opennebula.service")
    fe.service.start(two, timeout_s=60)
    facts = fe.facts(two)
    assert facts.oned_active
    assert not facts.oned_masked
    fe.service.stop(two, mask=False, timeout_s=60)
    lab.sh(two, "rm /etc/systemd/system/opennebula.service; systemctl daemon-reload")


def test_a_start_that_fails_tells_why_without_secrets(lab, two):
    lab.sh(two, "mariadb opennebula -e \"UPDATE local_db_versioning SET version = '5.0.0'\"")
    with pytest.raises(StepFailedError, match="exited during startup") as caught:
        lab.frontends.service.start(two, timeout_s=60)
    told = "\n".join(caught.value.details)
    assert "Database version mismatch" in told
    assert "bake --force" in str(caught.value.resolution)
    assert lab.sh(two, "cat /var/lib/onebaton/db-password") not in told
    # It is not tried again behind our back.
    wait_for(lambda: not lab.frontends.facts(two).oned_active, "the failed start to be over")
    lab.sh(two, "mariadb opennebula -e \"UPDATE local_db_versioning SET version = '6.10.0'\"")


def test_a_log_that_was_purged_asks_for_a_new_seed(lab, one, two):
    fe = lab.frontends
    at = fe.raft.log_position(two).last_applied
    lab.sh(two, f"mariadb opennebula -e 'DELETE FROM logdb WHERE log_index > {at - 5}'")
    lab.sh(one, f"mariadb opennebula -e 'DELETE FROM logdb WHERE log_index < {at - 2}'")
    with pytest.raises(RefusedError, match="is too far behind to catch up"):
        fe.raft.ship_log(one, two)


#: Takes calls on port 2634, any number over one connection, each a line; answers after a second.
KEPT_CONNECTIONS = """
import socket, sys, threading, time
def serve(client):
    for call in client.makefile("rb"):
        sys.stdout.buffer.write(call)
        sys.stdout.flush()
        time.sleep(1)
        client.sendall(b"done: " + call)
server = socket.create_server(("", 2634))
while True:
    threading.Thread(target=serve, args=(server.accept()[0],)).start()
"""


def knock(host: SshTarget) -> str:
    """What a new client of the API meets."""
    try:
        socket.create_connection((host.address, 2633), timeout=0.5).close()
    except TimeoutError:
        return "held"
    except ConnectionRefusedError:
        return "refused"
    return "open"


def test_a_leader_is_cut_off_at_once_and_for_good(lab, one):
    fe = lab.frontends
    assert fe.facts(one).oned_active
    lab.sh(one, f"ip address add {lab.vip.cidr} dev eth0", check=False)
    # Part of the leader, by its name: no release that is tried here speaks gRPC.
    lab.sh(one, f"cp $(readlink -f /usr/bin/python3) /tmp/oned; echo '{KEPT_CONNECTIONS}' > /tmp/s")
    lab.sh(one, "setsid /tmp/oned /tmp/s > /tmp/heard 2>&1 < /dev/null &")
    wait_for(lambda: "2634" in lab.sh(one, "ss -Hltn"), "the port of gRPC")
    kept = socket.create_connection((one.address, 2634), timeout=10)
    cutting = threading.Thread(
        target=fe.service.cut_off_leader, args=(one,), kwargs={"drain_s": 4.0}
    )
    kept.sendall(b"in flight\n")
    cutting.start()
    wait_for(lambda: "psh" in lab.sh(one, "nft list ruleset"), "the drain")
    kept.sendall(b"too late\n")
    # While what is in flight ends: nobody new from outside, though oned still listens.
    connect = f"(exec 3<>/dev/tcp/{one.address}/2633) 2>/dev/null && echo yes || echo no"
    seen = set()
    while cutting.is_alive():
        seen.add((knock(one), lab.sh(one, connect)))
    cutting.join()
    assert ("held", "yes") in seen
    assert kept.recv(100) == b"done: in flight\n"
    kept.close()
    assert lab.sh(one, "cat /tmp/heard; rm /tmp/heard /tmp/oned /tmp/s") == "in flight"
    facts = fe.facts(one)
    assert not facts.oned_active
    assert facts.oned_masked
    assert not facts.holds_vip
    assert lab.sh(one, "ls /var/lock/one/one", check=False) == ""
    assert "onebaton" not in lab.sh(one, "nft list tables")
    assert knock(one) == "refused"
    # RestartSec is 5 s: nothing revives it.
    time.sleep(5.5)
    assert not fe.facts(one).oned_active
    fe.service.cut_off_leader(one, drain_s=0.0)
    fe.service.start(one, timeout_s=60)
    wait_for(lambda: "STATE" in lab.raft(one), "the server to answer again")


def test_another_user_works_through_sudo(lab, two):
    lab.sh(
        two,
        "useradd -m ops; mkdir -p -m 700 ~ops/.ssh; cp ~root/.ssh/authorized_keys ~ops/.ssh/; "
        "chown -R ops: ~ops/.ssh; echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops",
    )
    with lab.as_user("ops") as ssh:
        done = ssh.run(two, "id -u; cat", stdin="secret", timeout_s=20, what="asking")
        assert done.stdout == "0\nsecret"
        with pytest.raises(ProgramError) as caught:
            ssh.run(two, "echo why >&2; exit 3", stdin="hunter2", timeout_s=20, what="failing")
    shown = "\n".join([caught.value.message, *caught.value.details])
    assert "why" in shown
    assert two.name in shown
    assert "hunter2" not in shown


def test_a_machine_of_ours_has_to_show_the_host_key_that_its_platform_tells(lab, two):
    def key() -> str:
        return " ".join(lab.sh(two, "cat /etc/ssh/ssh_host_ed25519_key.pub").split()[:2])

    known = lab.folder / "known_hosts"
    before = known.read_text()
    told = {"first": key()}
    first, stranger, second = (
        SshTarget(two.name, two.address, i) for i in ("first", "other", "second")
    )
    with lab.as_user("root", told.__getitem__) as ssh:
        ssh.run(first, "true", timeout_s=20, what="meeting")
    lab.sh(two, "rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh")
    told |= {"other": told["first"], "second": key()}
    with lab.as_user("root", told.__getitem__) as ssh:
        with pytest.raises(RefusedError, match="a changed ssh host key") as caught:
            ssh.run(first, "true", timeout_s=20, what="meeting again")
        assert str(known) in "".join(caught.value.details)
        with pytest.raises(RefusedError, match="a changed ssh host key"):
            ssh.run(stranger, "true", timeout_s=20, what="meeting for the first time")
        ssh.run(second, "true", timeout_s=20, what="meeting")
    assert before in known.read_text()


def test_a_password_of_several_lines_is_refused(lab, two):
    with pytest.raises(RefusedError, match="several lines"):
        lab.frontends.secrets.set_password(two, "oneadmin", Secret("a\nb"))
