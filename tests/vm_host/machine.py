"""An emulated Debian 13 server with its own kernel, as the only podman host of a zone."""

import contextlib
import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.conftest import OLD, SHORTER, alone, forget_older_images, of_release
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import wait_until
from tests.real.images import PODMAN

from onebaton.core import process

SCRIPTS = Path(__file__).with_name("scripts")
#: `make clean` destroys the zones directly below .cache. This one ends with its machine.
DIRECTORY = ROOT / ".cache" / "vm-host" / "zone"
BRIDGE, TAP = "onebaton-vm", "onebaton-vm0"
EXPORT, READ_ONLY, DATASTORE = "/mnt/one", "/srv/isos", "/var/lib/one/datastores/1"
BOOT_S = 900


@dataclass(frozen=True)
class VmLab(Lab):
    @property
    def host(self) -> str:
        return f"{self.net}.51"

    @property
    def node(self) -> str:
        return self.addresses("a")[0]

    @property
    def platform(self) -> dict[str, object]:
        volumes = [f"{EXPORT}:{EXPORT}", f"{READ_ONLY}:{READ_ONLY}:ro"]
        return {"kind": "podman", "hosts": [self.host], "memory_mib": 1024, "volumes": volumes}

    @property
    def more_sections(self) -> str:
        inventory = {
            "baked": ["package:haproxy", "package:nfs-common", "package:ruby"],
            "declared": {
                "links": [{"path": DATASTORE, "target": f"{EXPORT}/1"}],
                "firewall": ["22/tcp", "2633/tcp"],
            },
        }
        return f"inventory: {json.dumps(inventory)}\ntimeout_factor: 8\n"

    def sh(self, address: str, script: str) -> str:
        return self.ssh(address, script).strip()

    def wait_for_boot(self, address: str, *, after: str = "") -> str:
        """Returns the id of the boot, which is not ``after``."""

        def read_boot() -> str:
            with contextlib.suppress(process.ProgramError):
                wait = "timeout 100 systemctl is-system-running --wait"
                boot, *state = self.sh(
                    address, f"sysctl -n kernel.random.boot_id; {wait}; :"
                ).split()
                return boot if {*state} & {"running", "degraded"} and boot != after else ""
            return ""

        return wait_until(f"the boot of {address}", read_boot, timeout_s=BOOT_S, interval_s=5)


def install_system() -> Path:
    script = SCRIPTS / "install_system.sh"
    tree = DIRECTORY.with_name(f"system-{hashlib.sha256(script.read_bytes()).hexdigest()[:12]}")
    if not tree.exists():
        process.run(["sh", str(script)], env={"TREE": str(tree)}, timeout_s=1800)
    return tree


def make_disk(lab: VmLab, tree: Path) -> Path:
    disk = DIRECTORY.with_name("disk")
    image = json.loads(of_release(lab.folder / "state/images", OLD)[-1].read_text())["name"]
    variables = {
        "TREE": str(tree),
        "DISK": str(disk),
        "ADDRESS": lab.host,
        "PUBLIC_KEY": (lab.folder / "ssh_key.pub").read_text(),
    }
    pipeline = [
        "sh",
        "-c",
        'podman save --quiet "$0" | bash "$1"',
        image,
        f"{SCRIPTS}/make_disk.sh",
    ]
    process.run(pipeline, env={**PODMAN.env, **variables}, timeout_s=900)
    return disk


@contextlib.contextmanager
def lab_network(lab: VmLab) -> Iterator[None]:
    def remove() -> None:
        for device in (TAP, BRIDGE):
            process.run(["ip", "link", "del", device], timeout_s=30, check=False)

    remove()
    commands = f"""link add {BRIDGE} up type bridge
        address add {lab.net}.1/24 dev {BRIDGE}
        tuntap add {TAP} mode tap
        link set {TAP} up master {BRIDGE}"""
    try:
        process.run(["ip", "-batch", "-"], stdin=commands, timeout_s=30)
        yield
    finally:
        remove()


@contextlib.contextmanager
def running_machine(tree: Path, disk: Path) -> Iterator[None]:
    options = "root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off quiet"
    argv = [
        *("qemu-system-x86_64", "-nodefaults", "-display", "none", "-m", "3072", "-smp", "2"),
        # Not KVM: in a virtual machine, /dev/kvm may open and then fail to run the guest.
        *("-accel", "tcg", "-device", "virtio-rng-pci"),
        *("-kernel", f"{tree}/vmlinuz", "-initrd", f"{tree}/initrd.img", "-append", options),
        *("-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"),
        *("-nic", f"tap,ifname={TAP},script=no,downscript=no,model=virtio-net-pci"),
        *("-serial", f"file:{DIRECTORY.with_name('console.log')}"),
    ]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as qemu:
        try:
            yield
        finally:
            qemu.kill()
            disk.unlink()


@contextlib.contextmanager
def vm_lab() -> Iterator[VmLab]:
    """A booted host without nodes, which has the zone's image."""
    lab = VmLab(DIRECTORY, "vm", "10.201.109", size=1)
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    with alone(DIRECTORY / "in-use"), lab_network(lab):
        for left in DIRECTORY.glob("state/*"):
            if left.name not in ("images", "configurations", "packages"):
                shutil.rmtree(left) if left.is_dir() else left.unlink()
        (script := DIRECTORY / "shorter.sh").write_text(SHORTER.format(start_delay_s=1))
        lab.prepare(version=OLD, scripts=(script,))
        lab.onebaton("bake", timeout_s=1800)
        forget_older_images(lab)
        tree = install_system()
        with running_machine(tree, make_disk(lab, tree)):
            lab.wait_for_boot(lab.host)
            yield lab
