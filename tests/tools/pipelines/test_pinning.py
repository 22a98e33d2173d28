"""What ``init --pipeline`` commits, and that a job can install it. A directory is the index."""

import io
import shutil
import tarfile
from pathlib import Path

import pytest
from tests.tools.pipelines.runner import EXAMPLE, Runner, git, init

pytestmark = pytest.mark.integration

#: A build backend that can only tell the metadata, which is all that `pip download` asks for.
SDIST = {
    "pyproject.toml": 'build-system = {requires = [], build-backend = "own", backend-path = ["."]}',
    "own.py": """\
import pathlib

def prepare_metadata_for_build_wheel(directory, config_settings=None):
    (info := pathlib.Path(directory, "python_terraform-0.10.1.dist-info")).mkdir()
    fields = "Metadata-Version: 2.1\\nName: python-terraform\\nVersion: 0.10.1"
    (info / "METADATA").write_text(fields)
    return info.name
""",
}


@pytest.fixture(scope="module")
def offline(tmp_path_factory) -> Path:
    """A repository with all wheels."""
    repository = tmp_path_factory.mktemp("offline")
    git(repository, "init", "--quiet")
    shutil.copy(EXAMPLE, repository)
    init(repository, "--pipeline", "github", "--all-wheels")
    return repository


@pytest.fixture
def index(offline, tmp_path) -> Path:
    """As on PyPI, python-terraform has only an sdist, and onebaton is another project."""
    index = shutil.copytree(offline / ".github/onebaton/packages", tmp_path / "index")
    next(index.glob("onebaton-*")).write_text("another project")
    next(index.glob("python_terraform-*")).unlink()
    with tarfile.open(index / "python-terraform-0.10.1.tar.gz", "w:gz") as archive:
        for name, text in SDIST.items():
            entry = tarfile.TarInfo(f"python-terraform-0.10.1/{name}")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    return index


def assert_installs(repository: Path, directory: Path, **env: str) -> None:
    """Run the job's installation in a clone, and then the onebaton that it has installed."""
    git(repository, "add", "--all")
    git(repository, "commit", "--allow-empty", "--message", "Add the pipeline")
    git(directory, "clone", str(repository), "a clone")
    runner = Runner(directory / "runner", directory / "a clone", "github", env)
    (runner.bin / "onebaton").unlink()
    result = runner.script("install.sh", "../venv")
    assert result.status == 0, result.output
    assert runner.shell("../venv/bin/onebaton init new.yaml").status == 0
    assert "zone:" in runner.read("new.yaml")


def test_all_wheels_are_installed_without_an_index(offline, tmp_path):
    assert_installs(offline, tmp_path)


def test_an_upgrade_leaves_under_2_mib_and_takes_the_rest_by_hash(offline, index, tmp_path):
    repository = shutil.copytree(offline, tmp_path / "zones", ignore=shutil.ignore_patterns(".git"))
    git(repository, "init", "--quiet")
    init(repository, "--pipeline", "github", "--force", PIP_FIND_LINKS=str(index))
    files = [file for file in (repository / ".github").rglob("*") if file.is_file()]
    assert sum(file.stat().st_size for file in files) < 2 * 2**20
    wheels = {file.name.partition("-")[0] for file in files if file.suffix == ".whl"}
    assert wheels == {"onebaton", "python_terraform"}
    assert [file for file in files if bytes(index) in file.read_bytes()] == []
    assert_installs(repository, tmp_path, PIP_FIND_LINKS=str(index))


def test_without_an_index_nothing_is_written(tmp_path):
    git(tmp_path, "init", "--quiet")
    shutil.copy(EXAMPLE, tmp_path)
    output = init(tmp_path, "--pipeline", "github", status=69)
    assert "No matching distribution" in output
    assert "--all-wheels" in output
    assert not (tmp_path / ".github").exists()
