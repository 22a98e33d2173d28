"""Containers as libvirt hosts, configured as OpenNebula's: QEMU runs as oneadmin, with no pool."""

import contextlib
import shlex
import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.contract.module_lab import programs
from tests.e2e.containers import run_script, wait_for_boot
from tests.e2e.lab import build_standin
from tests.real.images import LIBVIRT_PACKAGES, PODMAN, Role, build_image
from tests.real.packages import Packages

SCRIPTS = Path(__file__).parent / "scripts"
ENABLE_SSH = SCRIPTS.parents[1] / "real" / "scripts" / "enable_ssh.sh"
HOST = Role(
    "kvm-host",
    ("opennebula-common", *LIBVIRT_PACKAGES, "nfs-ganesha-vfs", "openvswitch-switch"),
    (SCRIPTS / "configure_libvirt.sh", SCRIPTS / "disable_services.sh"),
)
#: Arguments of ``podman run`` for a host whose machines have a network.
WITH_TAP_DEVICES = ("--device", "/dev/net/tun", "--cap-add", "AUDIT_CONTROL,NET_ADMIN,NET_RAW")
#: virtiofsd makes namespaces, and nfs-ganesha opens files by their handles.
WITH_FILE_SERVERS = (
    *("--cap-add", "SYS_ADMIN,DAC_READ_SEARCH,MKNOD"),
    *("--security-opt", "seccomp=unconfined", "--security-opt", "unmask=ALL"),
)
#: Where each host has the directory that all share, and the NFS server the one that it exports.
SHARED = "/srv/shared"
STORAGE_VLAN = 20
ONEADMIN = 9869


@dataclass(frozen=True)
class Hosts:
    """Two hosts in one subnet, and an NFS server that they reach only through a second one.

    :param net: the first three numbers of a /24; so is ``storage_net``.
    """

    name: str
    net: str
    storage_net: str
    directory: Path

    @property
    def addresses(self) -> dict[str, str]:
        return {"kvm1": f"{self.net}.51", "kvm2": f"{self.net}.52"}

    @property
    def uris(self) -> list[str]:
        return [f"qemu+ssh://root@{host}/system" for host in self.addresses]

    @property
    def nfs_server(self) -> str:
        return f"{self.storage_net}.50"

    def sh(self, host: str, script: str) -> str:
        return run_script(f"{self.name}-{host}", script)

    def machines(self, *options: str) -> dict[str, str]:
        """The host of each virtual machine that ``virsh list`` shows with these options."""
        listed = shlex.join(["virsh", "list", "--name", *options])
        return {name: host for host in self.addresses for name in self.sh(host, listed).split()}

    def remove(self) -> None:
        for machine in (*self.addresses, "nas"):
            PODMAN.remove(f"{self.name}-{machine}")
        for network in ("hosts", "storage"):
            PODMAN.run(["network", "rm", f"{self.name}-{network}"], timeout_s=30, check=False)


@contextlib.contextmanager
def running_hosts(hosts: Hosts, key: Path) -> Iterator[Hosts]:
    """Start the machines, and let the owner of an ssh key log in to the hosts by their names."""
    image = build_image(HOST, Packages(str(build_standin())))
    hosts.remove()
    try:
        _start(hosts, image, key)
        with ssh_configured(hosts.directory / "bin", hosts.addresses, key):
            yield hosts
    finally:
        hosts.remove()


def _start(hosts: Hosts, image: str, key: Path) -> None:
    front, storage = f"{hosts.name}-hosts", f"{hosts.name}-storage"
    for network, net in ((front, hosts.net), (storage, hosts.storage_net)):
        create = ["network", "create", "--disable-dns", "--subnet", f"{net}.0/24", network]
        PODMAN.run(create, timeout_s=30)
    for name in ("nfs", "virtiofs"):
        shutil.rmtree(hosts.directory / name, ignore_errors=True)
        (hosts.directory / name).mkdir(parents=True)
        shutil.chown(hosts.directory / name, ONEADMIN, ONEADMIN)

    def start(machine: str, shared: str, *networks: str) -> str:
        container = f"{hosts.name}-{machine}"
        PODMAN.run(
            [
                *("run", "--detach", "--name", container, "--hostname", machine, "--dns", "none"),
                *("--systemd=always", *WITH_TAP_DEVICES, *WITH_FILE_SERVERS),
                *("--volume", f"{hosts.directory / shared}:{SHARED}"),
                *(f"--network={network}" for network in networks),
                *(image, "/sbin/init"),
            ],
            timeout_s=120,
        )
        wait_for_boot(container)
        return container

    nas = start("nas", "nfs", f"{storage}:ip={hosts.nfs_server}")
    run_script(nas, SCRIPTS / "serve_nfs.sh", DIRECTORY=SHARED, SUBNET=f"{hosts.storage_net}.0/24")
    for machine, address in hosts.addresses.items():
        second = address.replace(hosts.net, hosts.storage_net)
        networks = (
            f"{front}:ip={address},interface_name=eth0",
            f"{storage}:ip={second},interface_name=eth1",
        )
        host = start(machine, "virtiofs", *networks)
        run_script(host, ENABLE_SSH, PUBLIC_KEY=key.with_suffix(".pub").read_text())
        run_script(host, SCRIPTS / "create_switch.sh", BRIDGE="ovs0", PORT="eth1", TAG=STORAGE_VLAN)
        run_script(host, SCRIPTS / "create_bridge.sh", BRIDGE="br0", PORT="eth0")
    for network in (front, storage):
        disable_hairpin(network)


def disable_hairpin(network: str) -> None:
    """podman returns a broadcast to its sender, whose bridge then takes its own VMs for remote."""
    shown = ["network", "inspect", "--format", "{{.NetworkInterface}}", network]
    bridge = PODMAN.run(shown, timeout_s=30).stdout.strip()
    for mode in Path("/sys/class/net", bridge, "brif").glob("*/hairpin_mode"):
        mode.write_text("0")


@contextlib.contextmanager
def ssh_configured(directory: Path, addresses: Mapping[str, str], key: Path) -> Iterator[None]:
    """Stand in for the operator's ``~/.ssh/config``, which knows the hypervisors."""
    shutil.rmtree(directory, ignore_errors=True)
    config = directory / "config"
    wrapper = f'#!/bin/sh\nexec {shutil.which("ssh")} -F {shlex.quote(str(config))} "$@"\n'
    with programs(directory, {"ssh": wrapper}):
        config.write_text(
            "".join(
                f'Host {name} {address}\n  HostName {address}\n  IdentityFile "{key}"\n'
                f'  UserKnownHostsFile "{directory}/known_hosts"\n'
                "  StrictHostKeyChecking accept-new\n  LogLevel ERROR\n"
                for name, address in addresses.items()
            )
        )
        yield
