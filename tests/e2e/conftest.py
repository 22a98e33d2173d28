"""One zone for all end-to-end tests: images baked once and kept, machines always removed.

The tests share the zone in the order of their files: what only looks, what is refused, then the
roll, which leaves the zone on the next release.
"""

import contextlib
import fcntl
import json
import re
import shlex
import shutil
import signal
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from tests.e2e.lab import FOLLOWER, LEADER, ROOT, Lab, one_at_a_time
from tests.e2e.running import PATIENCE_S, run, wait_until

OLD, NEW, NEXT_SCHEMA, LATEST = "6.10.0", "6.10.5", "7.0.2", "7.4.0"
#: Where a lab lists its images.
CATALOGUES = ("state/images", "withdrawn")
#: Shortens what the stand-in does slowly because the real one does. Only the stand-in reads this
#: file. Raft's own times stay as they are.
SHORTEN_DELAYS = """\
printf 'START_DELAY_S={start_delay_s}\\nSTOP_DELAY_S=0.5\\nROW_DELAY_MS=5\\n' \\
  > /etc/one/standin.conf"""
#: Run at the end of a bake. It also spares sshd its costliest key exchange at each login.
SHORTER = f"""\
#!/bin/sh
set -eu
{SHORTEN_DELAYS}
echo 'KexAlgorithms curve25519-sha256' > /etc/ssh/sshd_config.d/tests.conf
"""


@contextlib.contextmanager
def lab_of(
    folder: str,
    name: str,
    net: str,
    *,
    version: str,
    bakes: Sequence[str],
    rollout: str = "",
    more_vips: tuple[int, ...] = (),
    keep: int = 1,
    start_delay_s: int = 1,
    size: int = 3,
) -> Iterator[Lab]:
    """A cluster without machines, with its images; nobody else has it, its machines go at the end.

    :param folder: where under ``.cache`` it is kept from run to run.
    :param version: the one that its configuration names.
    :param bakes: releases to bake, one after the other.
    :param rollout: further lines of its configuration's section of that name.
    :param keep: how many images of each release are left for the next run.
    :param start_delay_s: how long the stand-in's ``oned`` takes to open its API.
    """
    lab = Lab(ROOT / ".cache" / folder, name, net, size, more_vips=more_vips)
    lab.folder.mkdir(parents=True, exist_ok=True)
    script = lab.folder / "shorter.sh"
    script.write_text(SHORTER.format(start_delay_s=start_delay_s))
    with alone(lab.folder / "in-use"):
        lab.prepare(version=version, scripts=(script,), rollout=rollout)
        for left in ("journal", "rehearsals", "reports"):
            shutil.rmtree(lab.folder / "state" / left, ignore_errors=True)
        remove_machines(lab)
        forget_gone_images(lab)
        try:
            with interrupted_by_sigterm():
                for release in bakes:
                    bake(lab, release)
                yield lab
        finally:
            remove_machines(lab)
            forget_older_images(lab, keep=keep)


@contextlib.contextmanager
def interrupted_by_sigterm() -> Iterator[None]:
    """A cancelled pipeline ends tests by SIGTERM. As an interrupt, it lets a lab be removed."""
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


@contextlib.contextmanager
def alone(path: Path) -> Iterator[None]:
    """Only one run of the tests has what the file stands for."""
    with path.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            pytest.fail("another run of these tests is under way in this checkout")
        yield


def bake(lab: Lab, release: str) -> None:
    """Bake a release, unless another lab of this checkout has baked the same recipe before."""
    shared, own = ROOT / ".cache" / "baked", lab.folder / "state"
    with one_at_a_time(f"bake-{release}"):
        # Where an image is gone, or its recipe is another one now, it is baked anew.
        for entry in of_release(shared / "images", release):
            copy_entry(entry, own)
        lab.onebaton("bake", "--version", release)
        newest = of_release(own / "images", release)[-1]
        for entry in of_release(shared / "images", release):
            forget_image(entry)
        copy_entry(newest, shared)


def copy_entry(entry: Path, state: Path) -> None:
    """Copy a catalogue's entry of an image, and what is kept with it, to another one."""
    kept = ("configurations", ".tar.gz"), ("packages", ".txt")
    for path in (entry, *(entry.parent.with_name(f) / f"{entry.stem}{end}" for f, end in kept)):
        folder = state / path.parent.name
        folder.mkdir(parents=True, exist_ok=True)
        if path.exists():
            shutil.copyfile(path, folder / path.name)


def of_release(folder: Path, release: str) -> list[Path]:
    """A catalogue's entries for images of a release, the oldest first."""
    entries = {entry: json.loads(entry.read_text()) for entry in folder.glob("*.json")}
    found = [entry for entry, image in entries.items() if image["version"] == release]
    return sorted(found, key=lambda entry: str(entries[entry]["built_at"]))


def another_image(lab: Lab) -> str:
    """Name of an image of the new release that no machine runs; baked where there is none."""
    used = {node["image"] for node in lab.status()["nodes"]}
    for again in (False, True):
        if again:
            lab.onebaton("bake", "--version", NEW, "--force")
        entries = of_release(lab.folder / "state" / "images", NEW)
        free = {json.loads(entry.read_text())["name"] for entry in entries} - used
        if free:
            return max(free)
    raise AssertionError("what was baked is not in the catalogue")


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """A cluster without machines, with an image of each release."""
    releases = (OLD, NEXT_SCHEMA, NEW)
    with lab_of("e2e", "e2e", "10.201.11", version=NEW, bakes=releases) as made:
        yield made


@pytest.fixture(scope="session")
def founded(lab: Lab) -> Lab:
    """The cluster with a zone of three servers of the old release."""
    lab.onebaton("bootstrap", "--version", OLD)
    return lab


@pytest.fixture(scope="session")
def another() -> Iterator[Lab]:
    """A second zone of the old release, with two virtual IPs: it is cloned, then cut over."""
    # Not in the order of the first zone, so that both bake at the same time.
    releases = (LATEST, NEW, NEXT_SCHEMA, OLD)
    with lab_of(
        "another", "cln", "10.201.26", version=NEW, bakes=releases, more_vips=(101,)
    ) as made:
        made.onebaton("bootstrap", "--version", OLD)
        yield made


def remove_machines(lab: Lab) -> None:
    """Destroy them, also while what a killed run had started is still ending.

    If the lab's hand-built machines are gone, what only the nodes have must be given up.
    """
    losses: list[str] = []

    def destroy() -> bool:
        outcome = run(lab.command("destroy", "--yes", *losses))
        sys.stderr.write(outcome.err)
        losses.extend(shlex.split(" ".join(re.findall(r"--accept-loss\s+\S+", outcome.err))))
        return outcome.status == 0 and not lab.containers()

    wait_until("all machines to be destroyed", destroy, interval_s=2)


def forget_older_images(lab: Lab, *, keep: int = 1) -> None:
    """Keep the newest images of each release: a run must not leave more than it found."""
    images = lab.folder / "state" / "images"
    for release in {json.loads(entry.read_text())["version"] for entry in images.glob("*.json")}:
        for older in of_release(images, release)[:-keep]:
            forget_image(older)


def forget_image(entry: Path, cache: Path = ROOT / ".cache") -> None:
    """Take an image off one catalogue. Labs share images, so only the last one removes it."""
    name = json.loads(entry.read_text())["name"]
    entry.unlink()
    places = ("baked/images", *(f"*/{place}" for place in CATALOGUES))
    if not any((folder / entry.name).exists() for place in places for folder in cache.glob(place)):
        run(["podman", "image", "rm", name])


def forget_gone_images(lab: Lab) -> None:
    """Take those off the catalogue that another lab, or `make clean`, has removed since."""
    for entry in [entry for place in CATALOGUES for entry in lab.folder.glob(f"{place}/*.json")]:
        name = json.loads(entry.read_text())["name"]
        if run(["podman", "image", "exists", name]).status != 0:
            entry.unlink()


@pytest.fixture
def zone(founded: Lab) -> Lab:
    """The living zone, whole and at rest."""
    wait_whole(founded)
    return founded


def wait_whole(lab: Lab, generation: str = "", *, timeout_s: float = PATIENCE_S) -> None:
    """Wait until all servers are members of one mind, and clients reach the leader.

    :param generation: only its servers; otherwise all that run.
    :raises AssertionError: if that takes too long.
    """

    def whole() -> bool:
        servers = lab.addresses(generation) if generation else lab.running()
        said = [lab.raft(address) for address in [f"{lab.net}.100", *servers]]
        if None in said:
            return False
        through, *parts = [one["STATE"] for one in said]
        if through != LEADER or sorted(parts) != [FOLLOWER] * (len(servers) - 1) + [LEADER]:
            return False
        if len({one["TERM"] for one in said}) != 1:
            return False
        if len({one["LOG_INDEX"] for one in said}) != 1:
            # A new leader sends what a follower missed with its next write, and not before.
            lab.call(lab.vip, "one.zone.enable", lab.zone_id, True)
            return False
        # What is logged is applied a heartbeat later: the zone must look the same everywhere.
        shown = {
            lab.call(lab.endpoint(address), "one.zone.info", lab.zone_id, False)
            for address in servers
        }
        return len(shown) == 1 and not any(lab.unapplied(address) for address in servers)

    wait_until("a zone that is whole and at rest", whole, timeout_s=timeout_s, interval_s=0.3)
