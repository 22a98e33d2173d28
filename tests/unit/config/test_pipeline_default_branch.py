"""GitHub's workflows run for the repository's own default branch."""

from pathlib import Path

import pytest
from ruamel.yaml import YAML
from tests.cases import read_case
from tests.tools.pipelines.runner import git

from onebaton.main import main


@pytest.fixture
def repository(tmp_path) -> Path:
    """With the operator's own requirements, so that nothing is pinned."""
    (own := tmp_path / "zones/.github/onebaton").mkdir(parents=True)
    (own / "requirements.txt").touch()
    return tmp_path / "zones"


def begin(repository: Path, first: str, *others: str) -> None:
    """Create these branches; the last one is checked out."""
    git(repository, "init", "--initial-branch", first)
    git(repository, "commit", "--allow-empty", "--message", "Begin")
    for branch in others:
        git(repository, "switch", "--create", branch)


def init(repository: Path, *options: str) -> int:
    file = str(repository / "cluster.yaml")
    return main(["init", file, "--version", "7.4.0", "--pipeline", "github", *options])


def assert_runs_for(repository: Path, branch: str, pattern: str = "") -> None:
    files = (repository / ".github/workflows").iterdir()
    flows = {file.stem.rpartition("-")[2]: YAML(typ="safe").load(file) for file in files}
    assert flows["plan"]["on"]["pull_request"]["branches"] == [pattern or branch]
    assert flows["rollout"]["on"]["push"]["branches"] == [pattern or branch]
    for name in ("rollout", "rebake", "night"):
        assert flows[name]["jobs"][name]["if"].endswith(f"github.ref == 'refs/heads/{branch}'")


def test_the_only_branch_is_the_default_before_its_first_commit(repository):
    branch = read_case("default-branch-master/branch.txt").strip()
    git(repository, "init", "--initial-branch", branch)
    assert init(repository) == 0
    assert_runs_for(repository, branch)


@pytest.mark.parametrize("remote", ["origin", "work"])
def test_the_remotes_default_counts_on_any_branch(repository, tmp_path, remote):
    (origin := tmp_path / "origin").mkdir()
    begin(origin, "main", "live/eu")
    begin(repository, "master", "feature")
    git(repository, "remote", "add", "--fetch", remote, str(origin))
    git(repository, "remote", "set-head", remote, "--auto")
    assert init(repository) == 0
    assert_runs_for(repository, "live/eu")


def test_a_remotes_default_that_was_renamed_does_not_count(repository):
    begin(repository, "master", "feature")
    git(repository, "update-ref", "refs/remotes/origin/main", "HEAD")
    git(repository, "symbolic-ref", "refs/remotes/origin/HEAD", "refs/remotes/origin/master")
    assert init(repository) == 0
    assert_runs_for(repository, "main")


@pytest.mark.parametrize("checkout", ["feature", "--detach"])
def test_a_feature_branch_is_not_taken_for_the_default(repository, checkout):
    begin(repository, "trunk", "feature")
    git(repository, "switch", checkout)
    assert init(repository) == 0
    assert_runs_for(repository, "trunk")


@pytest.mark.parametrize("branches", [("main", "master"), ("live", "feature")])
def test_an_unknown_default_is_asked_for(repository, capsys, branches):
    begin(repository, *branches)
    assert init(repository) == 2
    assert "--default-branch" in capsys.readouterr().err
    assert not (repository / ".github/workflows").exists()
    assert init(repository, "--default-branch", "live") == 0
    assert_runs_for(repository, "live")


@pytest.mark.parametrize(
    ("branch", "literal", "pattern"),
    [
        ("1.10", "1.10", "1.10"),
        ('#a,b"{c}🚀', '#a,b"{c}🚀', '#a,b"{c}🚀'),
        ("!c++'s", "!c++''s", r"\!c\+\+'s"),
    ],
)
def test_a_branchs_name_stays_text(repository, branch, literal, pattern):
    begin(repository, branch)
    assert init(repository) == 0
    assert_runs_for(repository, literal, pattern)


@pytest.mark.parametrize("branch", ["two words", "${{github.actor}}"])
def test_a_name_that_no_workflow_can_hold_is_refused(repository, branch):
    begin(repository, "main")
    assert init(repository, "--default-branch", branch) == 2
    assert not (repository / ".github/workflows").exists()


def test_nothing_is_written_outside_of_a_repository(repository, monkeypatch, capsys):
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(repository.parent))
    assert init(repository) == 2
    assert "git init" in capsys.readouterr().err
    assert not (repository / "cluster.yaml").exists()
