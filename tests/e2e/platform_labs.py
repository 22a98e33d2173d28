"""Labs on the platforms whose images are disks: ``module`` and ``kvm``."""

import contextlib
import json
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.e2e.conftest import (
    NEW,
    SHORTER,
    alone,
    interrupted_by_sigterm,
    of_release,
    remove_machines,
    wait_whole,
)
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import run

from onebaton.machines.platform.podman.images import Podman
from onebaton.machines.platform.vm import disks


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
        try:
            with interrupted_by_sigterm():
                for release in releases:
                    lab.onebaton("bake", "--version", release, timeout_s=1800)
                    remove_older_disks(lab.folder / "state", release)
                yield
        finally:
            remove_machines(lab)


def remove_older_disks(state: Path, release: str) -> None:
    """Remove all disks of a release but the newest, with their entries in the catalogue."""
    for entry in of_release(state / "images", release)[:-1]:
        (state / disks.DIRECTORY / json.loads(entry.read_text())["name"]).unlink(missing_ok=True)
        entry.unlink()


def roll_under_writes(lab: Lab, *, writes_hz: float, timeout_s: float) -> None:
    """Roll a zone of the old release to the new one, and check it.

    :param writes_hz: through the virtual IP; half as many go through the members.
    """
    wait_whole(lab)
    traffic = lab.traffic(
        vip_writes_hz=writes_hz, member_writes_hz=writes_hz / 2, reads_hz=min(1.0, writes_hz / 5)
    )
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
