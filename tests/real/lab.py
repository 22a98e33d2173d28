"""The lab of the acceptance suite and of its benchmark. Only images outlive a run."""

import contextlib
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.e2e.conftest import alone, lab_of
from tests.e2e.containers import running_containers
from tests.e2e.lab import ROOT
from tests.real.estate import Estate
from tests.real.hand_built import remove_hand_built
from tests.real.packages import FIRST, Packages

NAME, NET = "acceptance", "10.201.78"
DIRECTORY = ROOT / ".cache" / "real"
LOGS = DIRECTORY / "logs"
#: The parts of onebaton's state that describe baked images.
CATALOGUE = ("images", "configurations", "packages", "inputs", "proposed", "disks")

Build = Callable[[Estate, Packages], None]


class Place(NamedTuple):
    """A lab's directory below ``.cache``, its zone's name, and the start of its subnet."""

    directory: str
    name: str
    net: str


USUAL = Place(DIRECTORY.name, NAME, NET)


@contextlib.contextmanager
def built_estate(
    build: Build, packages: Packages, logs: Path, kind: type[Estate] = Estate, place: Place = USUAL
) -> Iterator[Estate]:
    """The running hand-built machines. At the end, their logs are saved and all are removed."""
    directory = DIRECTORY.with_name(place.directory)
    directory.mkdir(parents=True, exist_ok=True)
    with alone(directory / "suite-in-use"):
        remove_hand_built(place.name)
        _forget_hosts(directory)
        with lab_of(*place, version=FIRST, bakes=()) as lab:
            _clear_previous_run(lab.folder, logs)
            made = kind(lab.folder, lab.name, lab.net)
            try:
                build(made, packages)
                yield made
            finally:
                try:
                    made.save_logs(logs)
                finally:
                    remove_hand_built(place.name)
                    # Virtual machines have gone with their hypervisor.
                    shutil.rmtree(lab.folder / "state/terraform/kvm", ignore_errors=True)
                    if made.hosts_nodes:
                        _forget_hosts(directory)
                        lab.prepare(version=FIRST)


def kept_estate(build: Build, packages: Packages, logs: Path, kind: type[Estate]) -> Estate:
    """The machines that an earlier run has left, or new ones. They are not removed."""
    made = kind(DIRECTORY, NAME, NET)
    if f"{NAME}-fe1" not in running_containers():
        remove_hand_built(NAME)
        made.prepare(version=FIRST)
        _clear_previous_run(DIRECTORY, logs)
        build(made, packages)
    logs.mkdir(parents=True, exist_ok=True)
    return made


def open_estate(
    build: Build, packages: Packages, logs: Path, kind: type[Estate]
) -> contextlib.AbstractContextManager[Estate]:
    """A kept estate if the environment has ``KEEP_LAB``, and otherwise a built one."""
    if os.environ.get("KEEP_LAB"):
        return contextlib.nullcontext(kept_estate(build, packages, logs, kind))
    return built_estate(build, packages, logs, kind)


def _forget_hosts(directory: Path) -> None:
    """Nodes have gone with their podman hosts. Local ones are found without Terraform's state."""
    shutil.rmtree(directory / "state/terraform/podman", ignore_errors=True)


def _clear_previous_run(directory: Path, logs: Path) -> None:
    state = [path for path in directory.glob("state/*") if path.name not in CATALOGUE]
    for path in (
        *state,
        directory / ".git",
        directory / ".onebaton",
        directory / "backups",
        directory / "files",
        directory / "opennebula",
        logs,
    ):
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    logs.mkdir(parents=True)
