"""What podman needs on which host, without a podman."""

import tomllib
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.machines.platform.podman import images as podman_images
from onebaton.machines.platform.podman.images import Podman

PLAIN = 1048576


def capped(*, may_raise=False, nofile=PLAIN, nproc=PLAIN, nr_open=PLAIN, pid_max=4194304):
    return podman_images.capped_limits(
        nofile=nofile, nproc=nproc, may_raise=may_raise, nr_open=nr_open, pid_max=pid_max
    )


def test_a_plain_debian_root_is_not_capped():
    assert capped(may_raise=True, nofile=524288, nproc=63413) == {}


def test_without_the_capability_the_hard_limits_cap():
    assert capped(nofile=20000, nproc=96365) == {"nofile": 20000, "nproc": 96365}


def test_without_the_capability_high_limits_do_not_cap():
    assert capped() == {}


def test_no_more_processes_than_the_kernel_numbers():
    assert capped(pid_max=32768) == {"nproc": 32768}


def test_nobody_opens_more_files_than_the_kernel_allows():
    assert capped(may_raise=True, nr_open=65536) == {"nofile": 65536}


def test_this_machines_limits_are_read():
    assert podman_images.read_capped_limits().keys() <= {"nofile", "nproc"}


def test_nothing_is_needed_on_a_plain_host():
    assert podman_images.needed_settings(capped={}, hybrid=False) == {}


def test_capped_limits_are_written_as_they_are_allowed():
    assert podman_images.needed_settings(capped={"nofile": 20000}, hybrid=False) == {
        "containers": {"default_ulimits": ["nofile=20000:20000"]}
    }


def test_hybrid_cgroups_need_runc():
    needed = podman_images.needed_settings(capped={}, hybrid=True)
    assert needed == {"engine": {"runtime": "runc"}}


@pytest.mark.parametrize(
    ("there", "can"),
    [("memory/", True), ("cpu/", False), ("cgroup.controllers", True), ("unified/", False)],
)
def test_memory_is_limited_where_a_controller_is(
    there: str, can: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(podman_images, "CGROUPS", tmp_path)
    if there.endswith("/"):
        (tmp_path / there).mkdir()
    else:
        (tmp_path / there).write_text("cpu io memory pids\n")
    assert Podman(tmp_path).can_limit_memory is can


def test_settings_are_merged_over_the_systems_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    (tmp_path / "containers.conf").write_text(
        '[containers]\ndns_servers = ["10.0.0.1"]\ndefault_ulimits = ["nofile=1:1"]\n'
        '[network]\ndefault_subnet_pools = [{base = "10.89.0.0/16", size = 24}]\n'
    )
    monkeypatch.delenv("CONTAINERS_CONF", raising=False)
    monkeypatch.setattr(podman_images, "SYSTEM_FILES", (tmp_path / "none", tmp_path))
    monkeypatch.setattr(podman_images, "CGROUPS", tmp_path)
    monkeypatch.setattr(podman_images, "read_capped_limits", lambda: {"nofile": 9})
    written = Path(Podman(tmp_path / "ours").env["CONTAINERS_CONF"])
    assert tomllib.loads(written.read_text()) == {
        "containers": {"dns_servers": ["10.0.0.1"], "default_ulimits": ["nofile=9:9"]},
        "network": {"default_subnet_pools": [{"base": "10.89.0.0/16", "size": 24}]},
    }


def test_missing_podman_names_its_package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UnavailableError) as caught:
        Podman(tmp_path).run(["ps"], timeout_s=1)
    assert "Debian package podman" in (caught.value.resolution or "")


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ("echo 'no OCI runtime' >&2; exit 125", "does not work"),
        ("echo 3.4.4", "3.4.4 is too old"),
        ("echo", "too old"),
        ("echo 4.3.1", None),
        ("echo 10.0.0-dev", None),
    ],
)
def test_a_podman_that_is_unusable_is_reported_before_anything_is_asked_of_it(
    script: str, problem: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    program = tmp_path / "podman"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    with pytest.raises(UnavailableError, match=problem) if problem else nullcontext():
        assert Podman(tmp_path / "state").version


def test_a_base_that_cannot_be_pulled_points_to_the_offline_guide(tmp_path: Path):
    failed = SimpleNamespace(status=1, stdout="", stderr="no route to host")
    podman = SimpleNamespace(run=lambda *_, **__: failed)
    build = podman_images.PodmanBuild("example.org/debian:12", podman, tmp_path, ListReporter())
    with pytest.raises(StepFailedError) as caught:
        build.prepare()
    assert "docs/offline.md" in caught.value.resolution


@pytest.fixture
def build(tmp_path, monkeypatch):
    """On a machine that has Debian's keyring, an mmdebstrap that fails, and no base image."""
    (tmp_path / "keyring").touch()
    (tmp_path / "mmdebstrap").write_text('#!/bin/sh\necho "$PROBLEM" >&2\nexit 25\n')
    (tmp_path / "mmdebstrap").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(podman_images, "DEBIAN_KEYRING", str(tmp_path / "keyring"))
    podman = SimpleNamespace(version="4.3.1", run=lambda *_, **__: SimpleNamespace(status=1))
    return podman_images.PodmanBuild("mmdebstrap:trixie", podman, tmp_path, ListReporter())


@pytest.mark.parametrize("missing", ["keyring", "mmdebstrap"])
def test_what_the_base_needs_is_named_before_the_bake(build, tmp_path, missing):
    assert build.base() == "mmdebstrap:trixie"
    (tmp_path / missing).unlink()
    with pytest.raises(UnavailableError, match=missing) as raised:
        build.base()
    for remedy in ("apt install debian-archive-keyring mmdebstrap", "image.base", "debian:13"):
        assert remedy in raised.value.resolution
    build.source = "docker.io/library/debian:13"
    assert build.base() == build.source


@pytest.mark.parametrize(
    ("problem", "is_keyring"),
    [
        ("W: GPG error: the public key is not available: NO_PUBKEY 6ED0E7B82643E131", True),
        ("Sub-process /usr/bin/sqv returned an error code (1): Missing key 4CB50190", True),
        ("E: No space left on device", False),
    ],
)
def test_a_keyring_that_is_too_old_gets_a_remedy(build, monkeypatch, problem, is_keyring):
    monkeypatch.setenv("PROBLEM", problem)
    monkeypatch.setenv("ONEBATON_PASS_ENV", "PROBLEM")
    with pytest.raises(StepFailedError) as raised:
        build.prepare()
    assert problem in raised.value.details
    for remedy in ("debian-archive-keyring", "image.base"):
        assert (remedy in raised.value.resolution) == is_keyring
