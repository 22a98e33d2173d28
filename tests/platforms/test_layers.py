"""Real podman loads an archive that lacks the layers which it has, and no other incomplete one."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from onebaton.core import shell
from onebaton.machines.platform.podman.hosts.layers import Delta

pytestmark = pytest.mark.integration

BASE_BYTES = 2 << 20


@pytest.fixture
def short_path() -> Iterator[Path]:
    """podman limits the length of its directories' paths."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        yield Path(directory)


def run_in(store: Path, script: str, stdin: bytes = b"") -> str:
    """With images of its own."""
    store.mkdir(exist_ok=True)
    (settings := store / "storage.conf").write_text(
        f'[storage]\ndriver = "vfs"\ngraphroot = "{store}/images"\nrunroot = "{store}/run"\n'
    )
    environment = {**os.environ, "CONTAINERS_STORAGE_CONF": str(settings)}
    return subprocess.check_output(
        ["bash", "-ec", script], input=stdin, env=environment, cwd=store.parent, timeout=120
    ).decode()


def list_layers(store: Path) -> list[list[str]]:
    lines = run_in(
        store, shell.script("machines/platform/podman/hosts/list_layers.sh")
    ).splitlines()
    return [line.split() for line in lines]


def test_a_host_gets_only_the_layers_that_it_lacks(short_path: Path):
    source, host, empty = (short_path / name for name in ("source", "host", "empty"))
    (short_path / "base").write_bytes(os.urandom(BASE_BYTES))
    run_in(
        source,
        """tar -c base | podman import --quiet - localhost/base
        for name in first second; do
          mkdir $name; echo $name > $name/top
          printf 'FROM localhost/base\\nCOPY top /\\n' > $name/Containerfile
          podman build --quiet --pull-never --tag localhost/$name $name
          podman save --quiet --output $name.tar "$(podman images --quiet localhost/$name)"
        done""",
    )
    sent = []
    for name in ("first", "second"):
        delta = Delta.of(short_path / f"{name}.tar", list_layers(host))
        sent.append(b"".join(delta.read(f"localhost/{name}:latest")))
        # podman-auto-update.timer prunes at any moment after midnight.
        run_in(host, "podman load --quiet; podman image prune --force", sent[-1])
    assert len(sent[0]) > BASE_BYTES > 50 * len(sent[1])
    read = "root=$(podman image mount localhost/second); cmp base $root/base; cat $root/top"
    assert run_in(host, read) == "second\n"
    with pytest.raises(subprocess.CalledProcessError):
        run_in(empty, "podman load --quiet", sent[1])
