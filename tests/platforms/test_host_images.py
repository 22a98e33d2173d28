"""Which images a podman host keeps, with real podman."""

import tempfile
from pathlib import Path

import pytest
from tests.platforms.test_layers import run_in

from onebaton.core import shell

pytestmark = pytest.mark.integration

REPOSITORY = "localhost/onebaton-zone/shop"


class Host:
    def __init__(self, store: Path) -> None:
        self.store, self.ids = store, {}

    def receive(self, name: str) -> None:
        script = f"touch {name}; tar -c {name} | podman import --quiet -"
        self.ids[name] = id_ = run_in(self.store, script).strip().removeprefix("sha256:")
        run_in(self.store, f"podman tag {id_} {REPOSITORY}:{id_[:12]} {REPOSITORY}:latest")

    def retire(self, name: str) -> set[str]:
        self._run("keep_image", id=self.ids.get(name, "0" * 64))
        return self.prune()

    def prune(self, discarded: str = "") -> set[str]:
        self._run("prune_images", discarded=discarded)
        left = run_in(self.store, "podman images --quiet --no-trunc")
        return {name for name, id_ in self.ids.items() if id_ in left}

    def _run(self, name: str, **values: str) -> None:
        path = f"machines/platform/podman/hosts/{name}.sh"
        run_in(self.store, shell.script(path, repository=REPOSITORY, **values))


def test_a_host_keeps_the_latest_and_the_previous_image():
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        host = Host(Path(directory, "host"))
        host.receive("a")
        host.receive("b")
        assert host.retire("a") == {"a", "b"}
        host.receive("c")
        assert host.retire("b") == {"b", "c"}
        host.receive("rehearsed")
        assert host.retire("rehearsed") == host.retire("elsewhere") == {"b", "rehearsed"}
        assert host.prune(host.ids["b"]) == {"rehearsed"}
        host.receive("d")
        assert host.retire("rehearsed") == {"rehearsed", "d"}
        assert host.prune("*") == set()
