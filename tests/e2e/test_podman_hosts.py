"""A zone on two podman hosts. Each test starts from the result of the previous one."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.e2e.conftest import NEW, OLD, wait_whole
from tests.e2e.containers import run_script, running_containers, wait_for_boot
from tests.e2e.platform_labs import roll_under_writes
from tests.e2e.podman_hosts import (
    EXPORTS,
    SHARED,
    HostedLab,
    hosted_lab,
    list_nodes,
    switch_off,
    switch_on,
)
from tests.e2e.routes import route, without_nat
from tests.e2e.running import Outcome, run, wait_until

from onebaton.core import shell

pytestmark = pytest.mark.e2e

BRIDGED, PLAIN = "hosted-host1", "hosted-host2"
REFUSED = 4
NETWORK = "ip -br link; ip -br -4 address; ip -4 route; nft list ruleset"
IMAGES = "podman images --format '{{.Repository}}:{{.Tag}} {{.ID}}' | sort"
NEEDRESTART = "/etc/needrestart/conf.d"
#: In automatic mode, as Ubuntu 24.04 has it.
INSTALL_NEEDRESTART = f"""
grep -r -l file:/var/cache/packages /etc/apt | xargs sed -i '/file:/d'  # only for the image's build
apt-get update --quiet </dev/null
apt-get install --yes --no-install-recommends needrestart </dev/null
echo '$nrconf{{restart}} = "a";' > {NEEDRESTART}/automatic.conf
"""


@pytest.fixture(scope="module")
def empty() -> Iterator[HostedLab]:
    """The hosts before their first node."""
    with hosted_lab("hosted", "10.201.87") as made:
        yield made


@pytest.fixture(scope="module")
def lab(empty: HostedLab) -> HostedLab:
    """The same hosts with a zone."""
    empty.onebaton("bootstrap", "--version", OLD, timeout_s=900)
    return empty


def find_switch_port(host: str) -> str:
    index = run_script(host, "cat /sys/class/net/eth0/iflink")
    return next(
        p.parent.name for p in Path("/sys/class/net").glob("*/ifindex") if p.read_text() == index
    )


def refuse(lab: HostedLab) -> str:
    outcome = run(lab.command("bootstrap", "--version", OLD))
    assert (outcome.status, lab.containers()) == (REFUSED, []), outcome.err
    return " ".join(outcome.err.split())


def find_node(lab: HostedLab, host: str) -> tuple[str, str]:
    """The name and the address of a host's first node."""
    name = list_nodes(host)[0]
    return name, lab.addresses(name[-2])[int(name[-1]) - 1]


def connect(container: str, address: str) -> None:
    run_script(container, f"timeout 5 bash -c 'head -n 1 < /dev/tcp/{address}/22' | grep SSH")


def test_a_filtered_mac_address_and_a_used_address_are_refused(empty: HostedLab):
    before, port = run_script(PLAIN, NETWORK), find_switch_port(PLAIN)
    connect(BRIDGED, empty.hosts[PLAIN])
    # As a virtual switch of VMware: it knows only the machine's own MAC address.
    run(["bridge", "link", "set", "dev", port, "learning", "off", "flood", "off"])
    run_script(PLAIN, f"ip address add {empty.addresses('a')[0]}/24 dev eth0")
    try:
        refusal = refuse(empty)
    finally:
        run(["bridge", "link", "set", "dev", port, "learning", "on", "flood", "on"])
        run_script(PLAIN, f"ip address del {empty.addresses('a')[0]}/24 dev eth0")
    assert f"the address {empty.addresses('a')[0]} of node hosted-a1 is in use" in refusal
    assert f"a new MAC address on {empty.hosts[PLAIN]} is not reachable" in refusal
    assert run_script(PLAIN, NETWORK) == before


def test_a_missing_mount_and_a_missing_podman_are_refused(empty: HostedLab):
    run_script(PLAIN, f"umount {SHARED}; mv /usr/bin/podman /root")
    run_script(BRIDGED, f"umount {SHARED}; echo 'nas:/one {SHARED} nfs noauto' > /etc/fstab")
    try:
        refusal = refuse(empty)
    finally:
        run_script(PLAIN, "mv /root/podman /usr/bin")
        for host in empty.hosts:
            run_script(host, f": > /etc/fstab; mount --bind {EXPORTS}/first {SHARED}")
    assert "`apt-get install podman`" in refusal
    assert f"{SHARED} on {empty.hosts[PLAIN]} is not shared" in refusal
    assert f"{SHARED} is not mounted on {empty.hosts[BRIDGED]}" in refusal


def test_a_runtime_in_which_tar_fails_is_refused_before_a_node_exists(empty: HostedLab):
    """The image has Debian 12, whose tar changes a mode with these calls instead of fchmodat2."""
    denied = {"names": ["chmod", "fchmod", "fchmodat"], "action": "SCMP_ACT_ERRNO"}
    profile = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [denied]})
    for host in empty.hosts:
        run_script(host, 'echo "$PROFILE" > /etc/containers/seccomp.json', PROFILE=profile)
    try:
        outcome = run(empty.command("bootstrap", "--version", OLD), timeout_s=900)
    finally:
        for host in empty.hosts:
            run_script(host, "rm /etc/containers/seccomp.json")
    assert (outcome.status, empty.containers()) == (1, [])
    assert "does not work in podman's container runtime" in " ".join(outcome.err.split())


def test_nodes_start_on_both_hosts(lab: HostedLab):
    assert [*map(list_nodes, lab.hosts)] == [["hosted-a1", "hosted-a3"], ["hosted-a2"]]


def test_a_roll_across_two_hosts_loses_nothing(lab: HostedLab):
    roll_under_writes(lab, writes_hz=20.0, timeout_s=900)
    assert [*map(list_nodes, lab.hosts)] == [["hosted-b1", "hosted-b3"], ["hosted-b2"]]
    for host in lab.hosts:
        assert len({*run_script(host, "podman images --quiet").split()}) == 2  # with the previous
        left = "podman volume ls --quiet; ls /etc/onebaton/nodes /etc/systemd/system | grep hosted"
        assert len(run_script(host, left).split()) == 7 * len(list_nodes(host))


@pytest.mark.parametrize("host", [BRIDGED, PLAIN])
def test_a_node_and_its_host_reach_each_other_wherever_an_address_is(lab: HostedLab, host):
    (node, address), moving = find_node(lab, host), f"{lab.net}.101"
    connect(host, address)
    connect(node, lab.hosts[host])
    connect(node, "10.202.0.1")
    assert run_script(node, "cat /sys/class/net/eth1/mtu") == "1400\n"
    machines = (node, *lab.hosts)
    for holder in machines:
        device = "br0" if holder == BRIDGED else "eth0"
        run_script(
            holder, f"ip address add {moving}/24 dev {device}; arping -c 1 -U -I {device} {moving}"
        )
        for machine in machines:
            connect(machine, moving)
        run_script(holder, f"ip address del {moving}/24 dev {device}")


def test_a_host_does_not_take_its_nodes_processes_for_its_own(lab: HostedLab):
    listing = (
        f"{shell.script('machines/node/service/unit.sh')}oned_processes; find_processes -x oned"
    )
    assert run_script(PLAIN, "pgrep -x oned")
    assert run_script(PLAIN, listing) == ""
    assert len(run_script(find_node(lab, PLAIN)[0], listing).split()) == 2


def test_a_hypervisors_reboot_knows_its_nodes(lab: HostedLab):
    listed = run_script(BRIDGED, shell.script("maintenance/hypervisors/processes.sh"))
    assert listed.split()[::2] == list_nodes(BRIDGED)


def test_a_node_has_limits_and_rotates_its_logs(lab: HostedLab):
    node, _ = find_node(lab, PLAIN)
    (shown,) = json.loads(run_script(PLAIN, f"podman container inspect {node}"))
    assert shown["HostConfig"]["Memory"] == 768 << 20
    assert not {"CAP_SYS_ADMIN", "CAP_SYS_PTRACE"} & {*shown["EffectiveCaps"]}
    assert {m["Destination"] for m in shown["Mounts"] if m["Type"] == "volume"} == {
        "/var/lib/mysql",
        "/var/lib/one",
        "/var/log/one",
        "/var/log/journal",
        "/tmp",
    }
    run_script(node, "systemctl is-active logrotate.timer && systemctl start logrotate.service")


def test_a_node_follows_the_mounts_of_its_host(lab: HostedLab):
    node, _ = find_node(lab, PLAIN)
    process = running_containers()[node]

    def change(command: str, *expected: str) -> None:
        run_script(PLAIN, command)
        listing = f"find {SHARED} -mindepth 1 -printf '%f '"
        wait_until(command, lambda: (*run_script(node, listing).split(),) == expected, timeout_s=30)

    change(f"umount {SHARED}")
    assert "Read-only" in run_script(node, f"touch {SHARED}/image 2>&1 || true")
    change(f"mount --bind --make-private {EXPORTS}/second {SHARED}", "of-second")
    change(f"umount {SHARED}; mount --bind {EXPORTS}/first {SHARED}", "of-first")
    below = f"{SHARED}/of-first"
    change(f"mount -t tmpfs none {below}; touch {below}/below", "of-first", "below")
    change(f"umount {below}", "of-first")
    assert running_containers()[node] == process


@pytest.mark.long
def test_nodes_outlast_an_update_of_podman(lab: HostedLab):
    before = running_containers(lab.name)
    run_script(PLAIN, "apt-get install --reinstall --yes podman conmon runc </dev/null")
    run_script(PLAIN, "systemctl restart podman.service podman.socket podman-restart.service")
    assert running_containers(lab.name) == before
    lab.onebaton("drift", "--version", OLD if "hosted-a1" in before else NEW)


def test_nodes_outlast_an_update_of_libc_under_needrestart(lab: HostedLab):
    def update_libc() -> bool:
        """Whether the nodes' units were restarted."""
        runs = "systemctl show --property InvocationID 'onebaton-node-*'"
        before = run_script(PLAIN, runs)
        said = run_script(PLAIN, "apt-get install --reinstall --yes libc6 </dev/null")
        assert "Setting up libc6" in said
        return run_script(PLAIN, runs) != before

    run_script(PLAIN, INSTALL_NEEDRESTART)
    assert not update_libc()
    # As a node of an earlier onebaton has it.
    run_script(PLAIN, f"mv {NEEDRESTART}/onebaton.conf /root")
    try:
        assert "needrestart may restart" in run(lab.command("doctor", "--json")).out
        assert update_libc()
    finally:
        run_script(PLAIN, f"mv /root/onebaton.conf {NEEDRESTART}; dpkg --remove needrestart")
    wait_whole(lab, list_nodes(PLAIN)[0][-2])


@pytest.mark.long
def test_a_node_starts_after_its_mount_and_a_masked_server_stays_down(lab: HostedLab):
    node, address = find_node(lab, PLAIN)
    run_script(node, "systemctl mask opennebula.service")
    switch_off(PLAIN, is_graceful=True)
    switch_on(lab.network, PLAIN)
    journal = f"journalctl --unit onebaton-node-{node}"
    wait_until("the unit's wait", lambda: f"waiting for {SHARED}" in run_script(PLAIN, journal))
    assert node not in running_containers()
    lab.connect_storage(PLAIN)
    wait_until("the node", lambda: run_script(PLAIN, "podman ps --quiet"))
    wait_for_boot(node)
    assert lab.raft(address) is None
    run_script(node, "systemctl unmask opennebula.service; systemctl start opennebula.service")
    wait_whole(lab)


@pytest.mark.long
def test_the_disks_and_logs_of_a_removed_container_outlast_its_replacement(lab: HostedLab):
    node, _ = find_node(lab, PLAIN)
    vm = "/var/lib/one/datastores/0/12"
    run_script(node, f"mkdir -p {vm}; echo disk > {vm}/disk.0; echo log > /var/log/one/12.log")
    volumes = run_script(PLAIN, "podman volume ls --quiet | grep -E 'files|logs' | xargs").strip()
    run_script(PLAIN, f"systemctl stop onebaton-node-{node}; podman container prune --force")
    wait_until("a leader", lab.leader)
    lab.onebaton("replace", node, "--yes")
    places = f"$(podman volume inspect --format '{{{{.Mountpoint}}}}' {volumes})"
    kept = run_script(PLAIN, f"find {places} -name disk.0 -o -name 12.log | xargs cat | sort")
    assert kept == "disk\nlog\n"
    run_script(PLAIN, f"podman volume rm {volumes}")
    wait_whole(lab)


@pytest.mark.long
@pytest.mark.parametrize("loss", ["power", "network"])
def test_the_node_of_a_returning_host_yields_to_its_replacement(lab: HostedLab, loss):
    (node, _), port = find_node(lab, PLAIN), find_switch_port(PLAIN)
    if loss == "power":
        switch_off(PLAIN)
    else:
        run(["ip", "link", "set", port, "down"])
    without = lab.variant("lost", (f', "{lab.hosts[PLAIN]}"', ""))
    wait_until("a leader", lab.leader)
    replaced = run(lab.command("replace", node, "--yes", config=without), timeout_s=900)
    assert replaced.status == 0, replaced.err
    assert node in list_nodes(BRIDGED)

    if loss == "power":
        switch_on(lab.network, PLAIN)
        lab.connect_storage(PLAIN)
    else:
        run(["ip", "link", "set", port, "up"])
    state = f"systemctl is-failed onebaton-node-{node} || true"
    wait_until("the old node to yield", lambda: run_script(PLAIN, state) == "failed\n")
    assert (
        run_script(PLAIN, "podman ps --quiet; ls /etc/onebaton/nodes | grep replaced")
        == f"{node}.replaced\n"
    )
    wait_whole(lab)

    lab.onebaton("replace", node, "--yes")
    assert (list_nodes(PLAIN), len(lab.containers())) == ([node], 3)
    wait_whole(lab)


@pytest.mark.long
@pytest.mark.parametrize("host", [BRIDGED, PLAIN])
def test_a_clone_on_a_host_answers_its_clients_and_reaches_nothing(lab: HostedLab, host):
    subnet, address, node = "10.202.1.0/28", f"{lab.net}.90", "hosted-try-a1"
    client = f"{lab.net}.91"
    clients = [f"{lab.net}.1/32", f"{client}/32"]
    router = {"address": address, "clients": clients, "host": lab.hosts[host]}
    section = f"clones: {json.dumps({'subnets': [subnet], 'router': router})}\nstate:"
    config, before = lab.variant("clones", ("state:", section)), run_script(host, NETWORK)
    images, nodes = run_script(host, IMAGES), running_containers(lab.name)

    def clone(*words: str) -> Outcome:
        return run(lab.command("clone", *words, config=config), timeout_s=900)

    def answers(source: str, target: str) -> bool:
        said = run_script(
            source, f"timeout 2 bash -c ': < /dev/tcp/{target}/22' 2>&1 && echo open || :"
        )
        return "open" in said or "refused" in said

    try:
        with route("unreachable", subnet):
            assert f"ip route add {subnet} via {address}" in clone("try").err
        with route(subnet, "via", address), without_nat(subnet):
            created = clone("try")
            assert (created.status, node in list_nodes(host)) == (0, True), created.err
            other = next(name for name in lab.hosts if name != host)
            run_script(other, f"ip route add {subnet} via {address}")
            run_script(host, f"nft flush ruleset; systemctl restart onebaton-node-{node}")
            wait_until("the clone's return", lambda: clone("check", "try").status == 0)
            for target in (*lab.hosts.values(), f"{lab.net}.1", address, "10.202.1.1"):
                assert not answers(node, target), target
            assert (answers(node, "10.202.1.3"), answers(other, "10.202.1.3")) == (True, False)
            run_script(other, f"ip address add {client}/32 dev lo")
            run_script(other, f"ip route replace {subnet} via {address} src {client}")
            assert answers(other, "10.202.1.3")
            run_script(other, f"ip route del {subnet}; ip address del {client}/32 dev lo")
    finally:
        assert clone("destroy", "try", "--yes").status == 0
    assert run_script(host, NETWORK) == before
    assert "hosted-try" not in run_script(host, "podman images")
    assert (run_script(host, IMAGES), running_containers(lab.name)) == (images, nodes)


def test_destroy_leaves_nothing_on_the_hosts(lab: HostedLab):
    lab.onebaton("destroy", "--yes")
    left = "ip link; findmnt; podman volume ls; ls /etc/systemd/system /etc/onebaton/nodes"
    for host in lab.hosts:
        assert (
            run_script(host, f"({left}) | grep -E 'vethob|scope.d|onebaton-|hosted-' || true") == ""
        )
        assert (list_nodes(host), run_script(host, f"ls {SHARED}")) == ([], "of-first\n")
