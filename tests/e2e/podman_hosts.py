"""Containers as podman hosts, and a zone of the stand-in on two of them."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

from tests.e2e.conftest import NEW, OLD, lab_of
from tests.e2e.containers import run_script, running_containers, wait_for_boot
from tests.e2e.lab import ROOT, Lab, build_standin
from tests.kvm.hosts import ENABLE_SSH, SCRIPTS, disable_hairpin
from tests.real.images import PODMAN, Role, build_image
from tests.real.packages import Packages

HOST = Role("podman-host", ("podman", "runc"), ())
#: The hosts' mount of the shared storage, and where the lab provides that.
SHARED, EXPORTS = "/mnt/shared", "/srv/exports"
#: The directory of another podman for the hosts, with ``bin/podman``.
PODMAN_PREFIX = os.environ.get("PODMAN_PREFIX", "")
ADD_OPERATOR = """
useradd --create-home --password '*' deploy
mv /root/.ssh /home/deploy/ && chown -R deploy: /home/deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/deploy
"""


def as_podman_host(address: str) -> list[str]:
    """Arguments of ``podman run``. The MAC address outlasts a restart."""
    boot = "/boot/podman-host"
    return [
        *("--cap-add", "SYS_ADMIN,SYS_PTRACE,NET_ADMIN,NET_RAW,MKNOD,DAC_READ_SEARCH"),
        *("--cap-add", "AUDIT_CONTROL"),
        *("--security-opt", "seccomp=unconfined", "--security-opt", "unmask=ALL"),
        *("--cgroupns=private", "--pids-limit=-1", "--volume", "/var/lib/containers"),
        *("--mac-address", f"02:42:{IPv4Address(address).packed.hex(':')}"),
        *("--volume", f"{Path(__file__).with_name('boot_podman_host.sh')}:{boot}:ro"),
        *("--entrypoint", boot),
    ]


def list_nodes(host: str) -> list[str]:
    """The containers on a host, running or not; none if it is off, or has no podman."""
    listing = "! command -v podman >/dev/null || podman ps --all --format '{{.Names}}'"
    return sorted(run_script(host, listing).split()) if host in running_containers() else []


def switch_off(*hosts: str, is_graceful: bool = False) -> None:
    PODMAN.run(["stop", "--time", "300" if is_graceful else "0", *hosts], timeout_s=400)


def switch_on(network: str, *hosts: str) -> None:
    PODMAN.run(["start", *hosts], timeout_s=120)
    disable_hairpin(network)
    for host in hosts:
        wait_for_boot(host)


@dataclass(frozen=True)
class HostedLab(Lab):
    """The first host has a bridge, and the second a plain interface. onebaton uses sudo."""

    host_count = 2

    @property
    def network(self) -> str:
        return f"{self.name}-hosts"

    @property
    def hosts(self) -> dict[str, str]:
        """The address of each host, by the name of its container."""
        numbers = range(1, self.host_count + 1)
        return {f"{self.name}-host{number}": f"{self.net}.{50 + number}" for number in numbers}

    @property
    def platform(self) -> dict[str, object]:
        further = {g: [f"10.202.0.{n + i}/24" for i in range(3)] for g, n in (("a", 11), ("b", 21))}
        return {
            "kind": "podman",
            "hosts": [*self.hosts.values()],
            "ssh": {"user": "deploy"},
            "memory_mib": 768,
            "volumes": [f"{SHARED}:{SHARED}"],
            "interfaces": [{"bridge": "storage", "mtu": 1400, "addresses": further}],
        }

    def containers(self) -> list[str]:
        return sorted(node for host in self.hosts for node in list_nodes(host))

    def connect_storage(self, host: str) -> None:
        """What a host lacks after each boot: its second bridge, and its mount."""
        run_script(
            host, "ip link add storage up type bridge; ip address add 10.202.0.1/24 dev storage"
        )
        run_script(host, f"mount --mkdir --bind {EXPORTS}/first {SHARED}")

    def start_hosts(self) -> None:
        image = build_image(HOST, Packages(str(build_standin())))
        PODMAN.run(
            ["network", "create", "--disable-dns", f"--subnet={self.net}.0/24", self.network]
        )
        for name in ("first", "second"):
            (self.folder / "exports" / name / f"of-{name}").mkdir(parents=True)
        for host, address in self.hosts.items():
            PODMAN.run(
                [
                    *("run", "--detach", "--name", host, "--hostname", host, "--systemd=always"),
                    *("--network", self.network, "--ip", address, *as_podman_host(address)),
                    *("--volume", f"{self.folder / 'exports'}:{EXPORTS}"),
                    *([f"--volume={PODMAN_PREFIX}:{PODMAN_PREFIX}:ro"] if PODMAN_PREFIX else []),
                    *(image, "/sbin/init"),
                ],
                timeout_s=120,
            )
            wait_for_boot(host)
            run_script(host, ENABLE_SSH, PUBLIC_KEY=(self.folder / "ssh_key.pub").read_text())
            run_script(host, ADD_OPERATOR)
            if PODMAN_PREFIX:
                run_script(host, 'ln -sf "$PREFIX/bin/podman" /usr/bin', PREFIX=PODMAN_PREFIX)
            self.connect_storage(host)
        disable_hairpin(self.network)
        run_script(next(iter(self.hosts)), SCRIPTS / "create_bridge.sh", BRIDGE="br0", PORT="eth0")

    def remove_hosts(self) -> None:
        """The nodes go with them."""
        for host in self.hosts:
            PODMAN.remove(host)
        PODMAN.run(["network", "rm", self.network], check=False)
        for directory in ("exports", "state/terraform"):
            shutil.rmtree(self.folder / directory, ignore_errors=True)
        (self.folder / "state/known_podman_hosts").unlink(missing_ok=True)


@contextlib.contextmanager
def hosted_lab(name: str, net: str) -> Iterator[HostedLab]:
    """Running hosts without nodes, and the images of two releases."""
    lab = HostedLab(ROOT / ".cache" / name, name, net)
    lab.remove_hosts()
    with lab_of(name, name, net, version=NEW, bakes=(OLD, NEW)):
        try:
            lab.prepare(version=NEW, scripts=(lab.folder / "shorter.sh",))
            lab.start_hosts()
            yield lab
        finally:
            lab.remove_hosts()
