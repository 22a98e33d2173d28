"""A zone whose nodes are made by a module that onebaton knows nothing of; its machines are files.

Images boot for their trial in a ``podman`` that runs every script here.
"""

import hashlib
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.reporter import ListReporter

from onebaton.core.config import schema
from onebaton.core.model.image import Image, Schema
from onebaton.core.model.node import NodeSpec
from onebaton.machines.platform.module import ModulePlatform
from onebaton.machines.platform.podman.images import Podman
from onebaton.machines.platform.vm import disks

MODULE = Path(__file__).parent / "files_module"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHRlc3RzIG9ubHk= tests"
#: Nothing answers there but what a test starts.
SSH_PORT = 2299
PODMAN = """\
#!/bin/sh
[ "$1" = exec ] || exit 0
systemctl() { echo running; }
. /dev/stdin
"""


class ModuleLab:
    """One zone of machines that are files.

    :ivar module: the module's folder, a copy that a test may change.
    """

    def __init__(self, folder: Path, content: bytes = b"a disk") -> None:
        self.cluster = f"t{os.getpid()}"
        self.module = folder / "module"
        shutil.copytree(MODULE, self.module)
        self.machines = folder / "machines"
        self.state = folder / "state"
        self.reporter = ListReporter()
        self.content = content
        self.build_image()
        self.platform = self.new_platform()

    def new_platform(self, **changes: object) -> ModulePlatform:
        """As another run of the command would make it."""
        values: dict[str, Any] = {
            "kind": "module",
            "module": self.module,
            "settings": {"folder": str(self.machines)},
            "inventory": ("/bin/sh", "scripts/list.sh", str(self.machines)),
            "host_key": ("/bin/sh", "scripts/host-key.sh", str(self.machines)),
        }
        return ModulePlatform(
            settings=schema.ModuleConfig.model_validate(values | changes), **self.common()
        )

    def common(self) -> dict[str, Any]:
        """What a platform of virtual machines is told besides its settings."""
        return {
            "cluster": self.cluster,
            "network": schema.NetworkConfig(
                subnet=IPv4Network("10.209.0.0/24"),
                generations={
                    "a": ("10.209.0.11", "10.209.0.12"),
                    "b": ("10.209.0.21", "10.209.0.22"),
                },
                nameservers=("10.209.0.2",),
            ),
            "interface": "eth0",
            "ssh_port": SSH_PORT,
            "state": self.state,
            "backend": None,
            "authorized_key": KEY,
            "podman": Podman(self.state / "podman"),
            "reporter": self.reporter,
            "clock": VirtualClock(),
        }

    def spec(self, number: int, generation: str = "a") -> NodeSpec:
        host = {"a": 10, "b": 20}[generation] + number
        image = self.image()
        return NodeSpec(
            f"{self.cluster}-{generation}{number}",
            f"10.209.0.{host}",
            image.name,
            image.digest,
            generation,
        )

    def image(self) -> Image:
        digest = f"sha256:{hashlib.sha256(self.content).hexdigest()}"
        schema_ = Schema("6.10.0", "6.10.0")
        return Image("lab.qcow2", digest, "6.10.0", schema_, "module", "none", "sha256:0", "", "0")

    def build_image(self) -> None:
        (self.state / disks.DIRECTORY).mkdir(parents=True, exist_ok=True)
        (self.state / disks.DIRECTORY / "lab.qcow2").write_bytes(self.content)

    def lose(self, name: str) -> None:
        (self.machines / self.cluster / name).unlink()

    def stop(self, name: str) -> None:
        file = self.machines / self.cluster / name
        file.write_text(file.read_text().replace("running", "stopped"))

    def leftovers(self) -> list[str]:
        return [path.name for path in self.machines.rglob("*") if path.is_file()]

    def clear(self) -> None:
        self.platform.apply([])


@contextmanager
def programs(folder: Path, texts: Mapping[str, str]) -> Iterator[None]:
    """Put programs before all others on PATH."""
    folder.mkdir()
    for name, text in texts.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
        yield


@contextmanager
def module_lab(folder: Path) -> Iterator[ModuleLab]:
    with programs(folder / "bin", {"podman": PODMAN}):
        yield ModuleLab(folder)
