"""Builds the zone that the suite adopts, and its hypervisor, without onebaton."""

import shutil
from collections.abc import Iterable, Mapping

from tests.e2e.conftest import wait_whole
from tests.e2e.containers import wait_for_boot
from tests.e2e.podman_hosts import as_podman_host
from tests.kvm.hosts import SCRIPTS as KVM_SCRIPTS
from tests.kvm.hosts import WITH_TAP_DEVICES, disable_hairpin
from tests.real.estate import FRONT_ENDS, HAND_BUILT, MACHINES, Estate
from tests.real.failover import wait_for_virtual_ip
from tests.real.images import (
    FRONT_END,
    HYPERVISOR,
    ONE_MACHINE,
    PODMAN,
    Role,
    build_image,
    repository_mount,
)
from tests.real.packages import Packages

DUMP = "/var/tmp/zone.sql"
#: Where the front-ends have the shared storage.
SHARED = "/mnt/shared"
START_FIREEDGE = "systemctl enable --now --quiet opennebula-fireedge"


def build_zone(estate: Estate, packages: Packages) -> None:
    """Start the machines, and wait until the three servers have a leader."""
    start_machines(estate, packages, (*FRONT_ENDS, *estate.hypervisor_names))
    configure_zone(estate)


def configure_zone(estate: Estate) -> None:
    first, *others = servers = estate.addresses(HAND_BUILT)
    estate.run_script(first, "make_certificate.sh")
    for address in others:
        estate.copy(first, address, "/etc/ssl/private/cloud.key", "/etc/ssl/certs/cloud.pem")
    for address in servers:
        estate.run_script(address, "configure_front_end.sh", VIP=estate.vips[0])
        estate.run_script(address, "customise_front_end.sh", VIP=estate.vips[0], SHARED=SHARED)
        if estate.has_fireedge:
            estate.run_script(address, "age_front_end.sh")
        else:
            remove_fireedge(estate, address)
    estate.run_script(first, "set_password.sh", SESSION=estate.session)
    estate.run_script(first, "start_server.sh", SERVER_ID=-1)
    estate.run_script(
        first, "create_zone.sh", ZONE=estate.name, SERVERS=" ".join(servers), DUMP=DUMP
    )
    for address in estate.hypervisors:
        estate.copy(first, address, "/var/lib/one/.ssh")
    start_servers(estate)


def start_servers(estate: Estate) -> None:
    """Give the first server's DUMP to the others, start all, and wait for a leader."""
    first, *others = servers = estate.addresses(HAND_BUILT)
    for address in others:
        estate.copy(first, address, "/var/lib/one/.ssh", "/var/lib/one/.one", DUMP)
        estate.run_script(address, "load_database.sh", DUMP=DUMP)
    for server_id, address in enumerate(servers):
        estate.run_script(address, "start_server.sh", SERVER_ID=server_id)
    for address in servers:
        estate.run_script(address, "unfence.sh")
        if estate.has_fireedge:
            estate.sh(address, START_FIREEDGE)
    wait_whole(estate, HAND_BUILT, timeout_s=300)
    wait_for_virtual_ip(estate)


def build_single(estate: Estate, packages: Packages, *options: str) -> None:
    """Start one front-end as the packages set it up: SQLite, local images, no Raft, no VIP."""
    start_machines(estate, packages, ("fe1", "kvm1"), *options)
    configure_single(estate, estate.addresses(HAND_BUILT)[0])


def configure_single(estate: Estate, gate_address: str) -> None:
    estate.own_address = address = estate.addresses(HAND_BUILT)[0]
    estate.run_script(address, "make_certificate.sh")
    estate.run_script(address, "customise_front_end.sh", VIP=gate_address, SHARED="")
    if estate.has_fireedge:
        estate.run_script(address, "age_front_end.sh")
    else:
        remove_fireedge(estate, address)
    _start_single(estate)
    estate.sh(address, f"chown oneadmin: {SHARED}")
    for host in estate.hypervisors:
        estate.copy(address, host, "/var/lib/one/.ssh")


def remove_fireedge(estate: Estate, address: str) -> None:
    estate.sh(address, "apt-get purge --yes opennebula-fireedge nodejs")


def build_like_minione(estate: Estate, packages: Packages) -> None:
    """Start one machine that is both front-end and hypervisor."""
    start_machines(estate, packages, ("fe1",), *WITH_TAP_DEVICES)
    estate.own_address = estate.hypervisor
    estate.run_script(estate.hypervisor, "configure_like_minione.sh")
    _start_single(estate)


def _start_single(estate: Estate) -> None:
    address = estate.own_address
    estate.run_script(address, "set_password.sh", SESSION=estate.session)
    estate.run_script(address, "start_server.sh", SERVER_ID=-1)
    estate.run_script(address, "unfence.sh")
    estate.call(estate.vip, "one.zone.rename", 0, estate.name)
    estate.sh(address, "systemctl enable --now --quiet opennebula-flow opennebula-gate")
    if estate.has_fireedge:
        estate.sh(address, START_FIREEDGE)


def build_single_with_bridge(estate: Estate, packages: Packages) -> None:
    """As :func:`build_single`, and the hypervisor's machines can join the front-end's subnet."""
    # Without name servers, a virtual machine finds no time server outside of the lab.
    build_single(estate, packages, *WITH_TAP_DEVICES, "--dns", "none")
    estate.run_script(
        estate.hypervisor, KVM_SCRIPTS / "create_bridge.sh", BRIDGE="br0", PORT="eth0"
    )
    disable_hairpin(f"onebaton-{estate.name}")


def remove_hand_built(name: str) -> None:
    """Remove the machines of ``build_zone`` in the lab of this name, if they exist."""
    for machine in MACHINES:
        PODMAN.remove(f"{name}-{machine}")


def start_machines(
    estate: Estate,
    packages: Packages,
    machines: Iterable[str],
    *options: str,
    roles: Mapping[str, Role] | None = None,
) -> None:
    """``options`` are further arguments of ``podman run``; ``roles`` replace the usual ones."""
    # With this name and label, onebaton puts its nodes into the same network.
    network = f"onebaton-{estate.name}"
    PODMAN.run(["network", "rm", network], timeout_s=30, check=False)
    PODMAN.run(
        [
            *("network", "create", "--disable-dns", "--subnet", f"{estate.net}.0/24"),
            *("--label", f"onebaton.cluster={estate.name}", network),
        ],
        timeout_s=30,
    )
    storage = estate.folder / "storage"
    shutil.rmtree(storage, ignore_errors=True)
    storage.mkdir()
    storage.chmod(0o755)
    add_machines(estate, packages, machines, *options, roles=roles)


def add_machines(
    estate: Estate,
    packages: Packages,
    machines: Iterable[str],
    *options: str,
    roles: Mapping[str, Role] | None = None,
) -> None:
    network, storage = f"onebaton-{estate.name}", estate.folder / "storage"
    addresses = {machine: f"{estate.net}.{MACHINES[machine]}" for machine in machines}
    for machine, address in addresses.items():
        role, own = FRONT_END, ["--volume", f"{storage}:{SHARED}"]
        is_front_end = machine in (*FRONT_ENDS, "spare")
        if not is_front_end:
            # A reboot ends a container, and its next start writes /etc/hosts again.
            known = (f"--add-host={name}:{place}" for name, place in addresses.items())
            role, own = HYPERVISOR, ["--restart=always", *known, *(own * estate.hosts_share_files)]
        elif address in estate.hypervisors:
            role, own = ONE_MACHINE, []
        if is_front_end and estate.hosts_nodes:
            own += as_podman_host(address)
        role = (roles or {}).get(machine, role)
        PODMAN.run(
            [
                *("run", "--detach", "--name", f"{estate.name}-{machine}", "--hostname", machine),
                *("--systemd=always", "--network", network, "--ip", address),
                *("--cap-add", "AUDIT_CONTROL,NET_ADMIN,NET_RAW"),
                *(*options, *own, *repository_mount(packages)),
                *(build_image(role, packages), "/sbin/init"),
            ],
            timeout_s=120,
        )
    if estate.hosts_nodes:
        disable_hairpin(network)
    key = (estate.folder / "ssh_key.pub").read_text()
    names = " ".join(f"{address} {machine}" for machine, address in addresses.items())
    for machine, address in addresses.items():
        wait_for_boot(f"{estate.name}-{machine}")
        estate.run_script(address, "enable_ssh.sh", PUBLIC_KEY=key)
        # There is no DNS. The hypervisor knows only these front-ends.
        estate.sh(address, f"printf '%s %s\\n' {names} >> /etc/hosts")
