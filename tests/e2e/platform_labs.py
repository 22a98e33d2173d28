"""Labs on the platforms whose images are disks: ``module`` and ``kvm``."""

import contextlib
import json
import shutil
import signal
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.conftest import NEW, OLD, SHORTER, alone, of_release, remove_machines, wait_whole
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import run

from onebaton import process
from onebaton.platform import disks
from onebaton.platform.podman_images import Podman


@dataclass(frozen=True)
class ContainerModuleLab(Lab):
    """A zone on the platform ``module``; the module's machines are containers."""

    @property
    def platform(self) -> dict[str, object]:
        environment = Podman(ROOT / ".cache" / "podman").env
        run = ["env", *(f"{name}={value}" for name, value in environment.items())]
        return {
            "kind": "module",
            "module": str(Path(__file__).with_name("container_module")),
            "settings": {"subnet": f"{self.net}.0/24", "environment": environment},
            "inventory": [*run, "scripts/list.sh"],
            "host_key": [*run, "scripts/host-key.sh"],
        }


@dataclass(frozen=True, kw_only=True)
class EmulatedKvmLab(Lab):
    """A zone on the platform ``kvm``, on emulated processors.

    :param host: libvirt's address of the one host.
    """

    host: str
    bridge: str

    @property
    def platform(self) -> dict[str, object]:
        return {
            "kind": "kvm",
            "hosts": [self.host],
            "bridge": self.bridge,
            "emulated": True,
            "vcpus": 1,
            "memory_mib": 1024,
            "disk_gib": 8,
        }

    def virsh(self, *words: str) -> str:
        """What a command of virsh prints."""
        argv = ["virsh", "--quiet", "--connect", self.host, *words]
        return process.run(argv, timeout_s=60).stdout

    def sh(self, address: str, script: str) -> str:
        """What a script prints on a node, over an ssh connection of the lab's own."""
        options = ("BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null")
        argv = ["ssh", "-i", str(self.folder / "ssh_key"), *(f"-o{one}" for one in options)]
        return process.run([*argv, f"root@{address}", script], timeout_s=120).stdout

    def running(self) -> list[str]:
        names = self.virsh("list", "--name").split()
        return [a for g in "ab" for a in self.addresses(g) if self._container(a) in names]

    def containers(self) -> list[str]:
        """Names of all virtual machines of the host, running or not."""
        return sorted(self.virsh("list", "--all", "--name").split())


@contextlib.contextmanager
def with_disks(lab: Lab, releases: Sequence[str], *, rollout: str = "") -> Iterator[None]:
    """Configure a lab for the last release and bake all; its machines are destroyed at the end.

    The newest disk of each release is kept for the next run.

    :param rollout: further lines of the configuration's section of that name.
    """
    lab.folder.mkdir(parents=True, exist_ok=True)
    script = lab.folder / "shorter.sh"
    script.write_text(SHORTER.format(start_delay_s=1))
    with alone(lab.folder / "in-use"):
        lab.prepare(version=releases[-1], scripts=(script,), rollout=rollout)
        for left in ("journal", "reports"):
            shutil.rmtree(lab.folder / "state" / left, ignore_errors=True)
        lab.onebaton("destroy", "--yes")
        # A cancelled pipeline ends tests by SIGTERM: then, too, the machines go.
        before = signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            for release in releases:
                lab.onebaton("bake", "--version", release, timeout_s=1800)
                remove_older_disks(lab.folder / "state", release)
            yield
        finally:
            signal.signal(signal.SIGTERM, before)
            remove_machines(lab)


def remove_older_disks(state: Path, release: str) -> None:
    """Remove all disks of a release but the newest, with their entries in the catalogue."""
    for entry in of_release(state / "images", release)[:-1]:
        (state / disks.DIRECTORY / json.loads(entry.read_text())["name"]).unlink(missing_ok=True)
        entry.unlink()


def bootstrap_and_roll(lab: Lab, *, writes_hz: float, timeout_s: float) -> None:
    """Bootstrap a zone of the old release, roll it to the new one under writes, and check it.

    :param writes_hz: through the virtual IP; half as many go through the members.
    :param timeout_s: deadline of each of the two commands.
    """
    lab.onebaton("bootstrap", "--version", OLD, timeout_s=timeout_s)
    wait_whole(lab)
    traffic = lab.traffic(vip_writes_hz=writes_hz, member_writes_hz=writes_hz / 2)
    traffic.start()
    try:
        lab.onebaton("rollout", timeout_s=timeout_s)
    finally:
        traffic.stop()
        traffic.show()
    wait_whole(lab)
    assert traffic.acknowledged
    assert lab.problems(traffic, generation="b", version=NEW) == []
    for command in ("plan", "drift"):
        outcome = run(lab.command(command))
        assert outcome.status == 0, outcome.out + outcome.err
