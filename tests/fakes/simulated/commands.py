"""Whole commands, from their words on, with a simulated cluster behind the ports."""

import contextlib
import json
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.simulated.cluster import SimulatedCluster, let_happen, nobody_looks
from tests.fakes.simulated.context import context_class, make_folder
from tests.fakes.simulated.tool import NEW, OLD
from tests.fakes.store import MemoryStore

from onebaton import main
from onebaton.core.model.image import Image
from onebaton.machines.image.catalogue import Catalogue
from onebaton.usecases.shared.target.target import Target


@dataclass
class Commands:
    """The command line of a folder, on a simulated cluster.

    :ivar store: what the commands keep.
    """

    folder: Path
    cluster: SimulatedCluster
    capture: pytest.CaptureFixture[str]
    store: MemoryStore = field(default_factory=MemoryStore)
    out: str = ""
    err: str = ""

    @property
    def config(self) -> Path:
        """The file ``cluster.yaml``."""
        return self.folder / "cluster.yaml"

    def edit(self, old: str, new: str) -> None:
        """Change the configuration."""
        text = self.config.read_text()
        assert old in text
        self.config.write_text(text.replace(old, new))

    def run(self, *words: str) -> int:
        """One command; its status, with what it said in ``out`` and ``err``."""
        command, *rest = words
        status = main.main([*command.split(), "--config", str(self.config), *rest])
        self.out, self.err = self.capture.readouterr()
        return status

    def killed(self, *words: str, at: str = "") -> None:
        """One command that is killed on its way.

        :param at: the change where it is; without it, wherever somebody sees to it.
        """
        if at:
            let_happen(self.cluster, at, die)
        with pytest.raises(DiedError):
            self.run(*words)
        self.cluster.at_point = nobody_looks
        self.capture.readouterr()

    def refused(self, *words: str, naming: str) -> None:
        """A command is refused with one message that names something."""
        assert self.run(*words) == 4, self.err
        assert self.err.count("error: ") == 1
        assert naming in self.err, self.err

    @property
    def plan(self) -> Path:
        """Where plans are written in most tests."""
        return self.folder / "plan.json"

    def planned(self, *words: str) -> dict:
        """Make a plan; the file's content."""
        assert self.run("plan", "--out", str(self.plan), *words) == 3, self.err
        return json.loads(self.plan.read_text())

    def add_image(self, image: Image) -> None:
        """One more entry of the catalogue, on the platform too."""
        self.cluster.take_in(image)
        self.catalogue.add(replace(image, platform="fake"))

    @property
    def catalogue(self) -> Catalogue:
        """The image catalogue."""
        return Catalogue(self.store)


def die() -> None:
    """The tool is killed."""
    raise DiedError


def simulate(
    patch: pytest.MonkeyPatch, cluster: SimulatedCluster, ports: dict[str, object]
) -> None:
    """Make commands work on this cluster, with these further ports."""
    patch.setattr("onebaton.context.context.Context", context_class(cluster, **ports))


@contextlib.contextmanager
def wired(cluster: SimulatedCluster, store: MemoryStore, **there: object) -> Iterator[None]:
    """Commands work on this cluster and this store while the block runs, and take one image."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Target, "image", NEW)
        simulate(patch, cluster, {"store": store, **there})
        yield


def commands(
    folder: Path,
    cluster: SimulatedCluster,
    patch: pytest.MonkeyPatch,
    capture: pytest.CaptureFixture[str],
    *,
    size: int = 3,
    strategy: str = "surge",
) -> Commands:
    """A folder with a configuration, whose commands find the simulated cluster."""
    make_folder(folder, size=size, strategy=strategy)
    made = Commands(folder, cluster, capture)
    made.add_image(OLD)
    made.add_image(NEW)
    simulate(patch, cluster, {"store": made.store})
    return made
