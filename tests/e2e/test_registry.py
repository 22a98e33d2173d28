"""Two zones in one repository: production runs staging's image, on runners that cannot bake."""

import contextlib
import os
import shutil
import subprocess
import tempfile
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.e2e.conftest import NEW, OLD, SHORTER, remove_machines, wait_whole
from tests.e2e.containers import run_script
from tests.e2e.lab import Lab
from tests.e2e.podman_hosts import HostedLab, list_nodes
from tests.e2e.running import Arguments, run
from tests.integration.registry import LocalRegistry, serving

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.fixture
def registry(tmp_path: Path) -> Iterator[LocalRegistry]:
    with serving(tmp_path / "registry") as server:
        yield server


@pytest.fixture
def staging(tmp_path: Path) -> Iterator[Lab]:
    lab = Lab(tmp_path / "cloud/staging", "staging", "10.201.121", size=1)
    yield lab
    remove_machines(lab)
    (lab.folder / "cluster.lock").unlink(missing_ok=True)
    lab.onebaton("images", "prune", "--keep", "0", "--yes")


@pytest.fixture
def production(tmp_path: Path) -> Iterator[HostedLab]:
    lab = HostedLab(tmp_path / "cloud/production", "promoted", "10.201.122")
    lab.remove_hosts()
    lab.create_logins()
    try:
        lab.start_hosts()
        yield lab
    finally:
        lab.remove_hosts()


@contextlib.contextmanager
def new_runner(lab: Lab) -> Iterator[Callable[..., None]]:
    """A control machine whose podman has no image, and whose Packer fails."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        Path(directory, "packer").symlink_to("/bin/false")
        (storage := Path(directory, "storage.conf")).write_text(
            f'[storage]\ndriver = "overlay"\ngraphroot = "{directory}/images"\n'
            f'runroot = "{directory}/run"\n[storage.options.overlay]\nskip_mount_home = "true"\n'
        )
        path = f"{directory}:{os.environ['PATH']}"
        env = {**os.environ, "CONTAINERS_STORAGE_CONF": str(storage), "PATH": path}
        assert run(["podman", "images", "--quiet"], env=env).out == ""

        def onebaton(*words: str, status: int = 0) -> None:
            outcome = run(lab.command(*words), env=env, timeout_s=1200)
            outcome.show(" ".join(words))
            assert outcome.status == status

        yield onebaton


def test_production_runs_the_digest_that_staging_has_run(registry, staging, production):
    root = staging.folder.parent
    (script := root / "shorter.sh").write_text(SHORTER.format(start_delay_s=1))
    (root / ".gitignore").write_text("state\nexports\nssh_key*\noneadmin_password\n")

    def git(*words: str) -> None:
        author = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        subprocess.run(["git", *author, *words], cwd=root, check=True, timeout=60)

    def configure(lab: Lab, version: str) -> None:
        lab.prepare(version=version, scripts=(script,))
        login = f"login: {{file: {registry.login}}}, ca: {registry.ca}"
        line = f"  registry: {{url: '{registry.host}/cloud/opennebula', {login}}}\n"
        lab.variant("new", ("platform:", f"{line}platform:")).rename(lab.folder / "cluster.yaml")

    def stage_and_promote(version: str) -> str:
        configure(staging, version)
        staging.onebaton("bake")
        staging.onebaton("bootstrap")
        git("add", ".")
        git("commit", "--message", f"Stage {version}")
        configure(production, version)
        shutil.copy(staging.folder / "cluster.lock", production.folder)
        git("add", ".")
        git("commit", "--message", f"Promote {version}")
        (node,) = staging.containers()
        digest = run(["podman", "inspect", "--format={{.Image}}", node]).out.strip()
        lock = tomllib.loads((production.folder / "cluster.lock").read_text())
        assert lock["images"][version]["digest"] == f"sha256:{digest}"
        remove_machines(staging)
        return digest

    def list_digests() -> list[str]:
        return [
            run_script(host, f"podman inspect --format '{{{{.Image}}}}' {node}").strip()
            for host in production.hosts
            for node in list_nodes(host)
        ]

    def roll(generation: str, version: str) -> None:
        wait_whole(production)
        traffic = production.traffic(vip_writes_hz=2.0, member_writes_hz=1.0, reads_hz=0.5)
        with new_runner(production) as onebaton:
            onebaton("plan", status=3)
            onebaton("bake")
            traffic.start()
            try:
                onebaton("rollout")
            finally:
                traffic.stop()
            onebaton("plan")
        wait_whole(production)
        assert traffic.acknowledged
        assert production.problems(traffic, generation=generation, version=version) == []

    git("init", "--quiet")
    old = stage_and_promote(OLD)
    assert not (production.folder / "state").exists()
    with Arguments() as arguments, new_runner(production) as onebaton:
        onebaton("bootstrap")
    assert arguments.holding(registry.password) == []
    assert list_digests() == [old] * 3

    new = stage_and_promote(NEW)
    roll("b", NEW)
    assert list_digests() == [new] * 3

    # Only the hosts have the previous image now.
    registry.stop()
    git("revert", "--no-edit", "HEAD")
    roll("a", OLD)
    assert list_digests() == [old] * 3
    assert run(["git", "status", "--porcelain"], cwd=root).out == ""
    assert run(["grep", "-rlFe", registry.password, str(root)]).out == ""
