"""The workflows fit the repository that ``init --pipeline`` finds, or it says what must change."""

import shutil
from pathlib import Path

import pytest
from tests.tools.pipelines.runner import EXAMPLE, git, read_yaml

from onebaton.core.config import pipeline
from onebaton.core.config.pipeline import fit_pipeline, write_pipeline
from onebaton.core.config.starter import Choices, write_config
from onebaton.core.config.workflow_files import System
from onebaton.core.errors import UsageError
from onebaton.main import main

WHEEL = b"PK\r\n$Id: x $\n"
JOBS = ".gitlab/onebaton-cluster.gitlab-ci.yml"
INCLUDE = f"include: [{{local: {JOBS}}}]\n"


@pytest.fixture
def repository(tmp_path, monkeypatch) -> Path:
    """A git repository with the file that a new user begins with. Pinning gives one small wheel."""

    def pin(directory: str, *, all_wheels: bool) -> dict[str, bytes]:
        return {f"{directory}/packages/onebaton.whl": WHEEL}

    monkeypatch.setattr(pipeline, "pin_installation", pin)
    git(tmp_path, "init", "--initial-branch", "main", "zones")
    choices = Choices("podman", "lab", "6.10.5", None, full=True)
    write_config(tmp_path / "zones/cluster.yaml", choices, force=False)
    return tmp_path / "zones"


@pytest.fixture
def ready(repository) -> Path:
    """The same, with a configuration that needs no change."""
    change(repository, 'state: ".onebaton"', "state: ../state")
    change(repository, ": secrets/", ": /etc/onebaton/")
    assert needs(repository) == ""
    return repository


def change(repository: Path, old: str, new: str) -> None:
    path = repository / "cluster.yaml"
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new))


def add(repository: Path, name: str, text: str = "") -> Path:
    (repository / name).parent.mkdir(parents=True, exist_ok=True)
    (repository / name).write_text(text)
    return repository / name


def commit(repository: Path) -> None:
    git(repository, "add", "--all")
    git(repository, "commit", "--message", "Describe the zone")


def needs(repository: Path, system: System = "github") -> str:
    return "\n".join(fit_pipeline(system, repository / "cluster.yaml").needs)


def write(config: Path, system: System = "github", *, force: bool = False) -> dict[Path, str]:
    return write_pipeline(fit_pipeline(system, config), all_wheels=False, force=force)


def test_what_a_checkout_cannot_keep_is_reported(repository):
    reported = needs(repository)
    assert "`state` is inside the checkout" in reported
    assert "ssh.key and zone.credentials.password.file name a file in the checkout" in reported
    change(repository, 'state: ".onebaton"', "state: s3://bucket/lab")
    assert "`local` is inside the checkout" in needs(repository)
    change(repository, "local: null", "local: /var/lib/onebaton/lab")
    change(repository, "file: secrets/oneadmin", "env: ONE_PASSWORD")
    change(repository, "key: secrets/id_ed25519", "key: /etc/onebaton/id_ed25519")
    reported = needs(repository)
    assert "the checkout" not in reported
    assert "comes from the environment variable ONE_PASSWORD" in reported
    assert "ONEBATON_AWS_REGION" in reported


def test_backups_in_the_checkout_are_reported(ready):
    change(ready, "# backup:\n", "backup: {repository: backups, password: {file: /etc/b}}\n")
    assert "`backup.repository` is inside the checkout" in needs(ready)


def test_the_needs_are_shown_before_anything_is_written(repository, capsys):
    assert main(["init", str(repository / "cluster.yaml"), "--pipeline", "github"]) == 0
    output = capsys.readouterr().out
    assert output.index("`state` is inside") < output.index("wrote ")


def test_nothing_is_written_if_one_file_blocks(repository):
    config = repository / "cluster.yaml"
    add(repository, ".github/onebaton/plan.sh", "mine")
    former = add(repository, ".github/onebaton/packages/former.whl")
    with pytest.raises(UsageError) as caught:
        write(config)
    assert caught.value.details == (".github/onebaton/plan.sh", str(former.relative_to(repository)))
    assert list(repository.rglob("*.yml")) == []
    assert write(config, force=True)[former] == "removed"
    assert write(config) == {}


@pytest.mark.parametrize("system", ["github", "gitlab"])
@pytest.mark.parametrize(
    "ignored", ["*.whl\npackages/\n*.sh\n*.txt\n", "*\n!*/\n!*.yml\n!*.yaml\n!*.lock\n!.git*\n"]
)
def test_a_clone_has_the_scripts_and_wheels_as_they_were_written(ready, system, ignored):
    add(ready, ".gitignore", ignored)
    add(ready, ".gitattributes", "*.whl text ident filter=lfs\n*.sh text eol=crlf\n")
    git(ready, "config", "filter.lfs.clean", "echo pointer")
    written = write(ready / "cluster.yaml", system)
    commit(ready)
    git(ready.parent, "clone", "zones", "clone")
    for file in written:
        assert (ready.parent / "clone" / file.relative_to(ready)).read_bytes() == file.read_bytes()


@pytest.mark.parametrize(
    ("file", "rule", "shown"),
    [
        (".gitignore", ".*", ".* (.gitignore, line 1)"),
        (".gitignore", "onebaton/", "onebaton/ (.gitignore, line 1)"),
        (".gitignore", "*.lock", "cluster.lock is ignored by the rule *.lock"),
        (".git/info/exclude", "*.yml", "*.yml (.git/info/exclude, line 1)"),
        (".gitattributes", "*.yml filter=lfs", "filter=lfs"),
    ],
)
def test_workflows_that_git_would_not_commit_are_refused(repository, file, rule, shown):
    add(repository, file, rule)
    with pytest.raises(UsageError) as caught:
        write(repository / "cluster.yaml", force=True)
    assert shown in caught.value.summary
    assert not (repository / ".github").exists()


def test_nothing_is_written_through_a_link(repository, tmp_path):
    (repository / ".github").symlink_to(tmp_path)
    with pytest.raises(UsageError, match="symbolic link"):
        write(repository / "cluster.yaml")


def test_the_clusters_files_that_a_job_would_lack_are_reported(ready):
    change(ready, "# inventory:\n", "inventory: {directory: files}\n")
    for name in ("files/usr/lib/hook.rb", "files/logo.png", "other/lib/hook.rb"):
        add(ready, name)
    add(ready, ".gitignore", "lib/")
    add(ready, ".gitattributes", "*.png filter=lfs")
    ignored, filtered = needs(ready).splitlines()
    assert ignored.endswith(": files/usr/lib/hook.rb, by lib/ (.gitignore, line 1)")
    assert filtered.endswith(": files/logo.png, by lfs")


def test_files_that_the_jobs_overwrite_are_reported(ready):
    for name in ("plan.md", "report.md", "docs/night.md", "plan.log"):
        add(ready, name)
    add(ready, ".gitignore", "*.log")
    assert "remove plan.md, report.md in" in needs(ready)


def test_a_linked_worktree_gets_its_own_files(ready, tmp_path):
    commit(ready)
    git(ready, "worktree", "add", "../feature")
    (tmp_path / "link").symlink_to("feature")
    fitted = fit_pipeline("github", tmp_path / "link/cluster.yaml")
    assert (fitted.root, fitted.branch, fitted.needs) == (tmp_path / "feature", "main", ())


def test_submodules_are_reported(ready, tmp_path):
    commit(ready)
    git(tmp_path, "init", "all")
    git(tmp_path / "all", "-c", "protocol.file.allow=always", "submodule", "add", str(ready))
    assert (
        fit_pipeline("github", tmp_path / "all/zones/cluster.yaml").root == tmp_path / "all/zones"
    )
    assert "is in a submodule" in needs(tmp_path / "all/zones")
    shutil.copy(ready / "cluster.yaml", tmp_path / "all")
    change(tmp_path / "all", "# inventory:\n", "inventory: {directory: zones/files}\n")
    assert "move zones/files out of zones" in needs(tmp_path / "all")


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_clusters_with_the_same_slug_keep_their_own_workflows(ready, system):
    text = (ready / "cluster.yaml").read_text()
    first, second = (add(ready, name, text) for name in ("eu/west.yaml", "eu-west/cluster.yaml"))
    of_first, of_second = write(first, system), write(second, system, force=True)
    assert of_second
    assert not of_first.keys() & of_second.keys()
    assert "eu/west.yaml is also named lab" in "".join(fit_pipeline(system, second).needs)
    assert write(first, system) == {}
    first.unlink()
    assert write(second, system) == {}


def test_a_path_and_a_zones_name_stay_text(ready):
    change(ready, "name: lab", 'name: "null"')
    config = add(ready, "eu [1]: 🚀/cluster.yaml", (ready / "cluster.yaml").read_text())
    write(config)
    workflow = read_yaml(ready / ".github/workflows/onebaton-eu-1-plan.yml")
    assert workflow["env"] == {
        "ONEBATON_CONFIG": "eu [1]: 🚀/cluster.yaml",
        "ONEBATON_ZONE": "null",
    }
    assert workflow["on"]["pull_request"]["paths"][0] == r"eu \[1\]: 🚀/**"
    with pytest.raises(UsageError, match="cannot name the file"):
        write(add(ready, "$HOME/cluster.yaml", config.read_text()))


@pytest.mark.parametrize(
    ("entry", "stages"),
    [
        ("", ("test", "deploy")),
        ("stages: [lint, test, deploy, tell]", ("test", "deploy")),
        ("stages: [.pre, validate, 'apply: now', .post]", ("validate", "apply: now")),
        ("spec: {inputs: {}}\n---\nstages: [all]\nx: !reference [a, b]", ("all", "all")),
        ("include: /ci/*.yml", ("first", "last")),
    ],
)
def test_gitlabs_jobs_use_the_projects_stages(ready, entry, stages):
    add(ready, "ci/stages.yml", "stages: [first, last]\ninclude: .gitlab-ci.yml")
    file = add(ready, ".gitlab-ci.yml", entry)
    write(ready / "cluster.yaml", "gitlab", force=True)
    jobs = read_yaml(ready / JOBS)
    assert {job["stage"] for job in jobs.values() if "stage" in job} == set(stages)
    assert jobs[".onebaton-cluster-change"]["stage"] == stages[1]
    assert file.read_text() == entry


@pytest.mark.parametrize(
    ("entry", "need"),
    [
        (f"# {INCLUDE}", f"- local: {JOBS}"),
        (f"include: [{JOBS}, {{project: a/b, file: c.yml}}]", "sets `stages`"),
        (INCLUDE + "workflow: {rules: [{if: $CI_COMMIT_BRANCH}]}", '"merge_request_event"'),
        (INCLUDE + "workflow: {rules: [{if: $X, when: never}, {when: always}]}", '"schedule"'),
        (INCLUDE + "workflow: {auto_cancel: {on_job_failure: all}}", "on_job_failure"),
        (INCLUDE + "variables: {GIT_STRATEGY: none}", "GIT_STRATEGY"),
    ],
)
def test_what_gitlabs_entry_must_change_is_reported(ready, entry, need):
    add(ready, ".gitlab-ci.yml", entry)
    (reported,) = needs(ready, "gitlab").splitlines()
    assert need in reported


def test_the_advised_rules_satisfy_gitlabs_entry(ready):
    never = "  - when: never\n"
    add(ready, ".gitlab-ci.yml", f"{INCLUDE}workflow:\n  rules:\n{never}")
    advised = needs(ready, "gitlab").partition("with: ")[2].split("; ")
    rules = "".join(f"  {rule}\n" for rule in advised)
    add(ready, ".gitlab-ci.yml", f"{INCLUDE}workflow:\n  rules:\n{rules}{never}")
    assert (len(advised), needs(ready, "gitlab")) == (3, "")


@pytest.mark.parametrize(
    ("line", "is_listed"),
    [('"backup": {repository: /b, password: {env: B}}', True), ("backup:", False)],
)
def test_the_night_job_learns_the_sections_as_yaml_has_them(repository, capsys, line, is_listed):
    file = add(repository, "cluster.yaml", EXAMPLE.read_text().partition("\nbackup:")[0] + line)
    assert main(["config", "sections", "--config", str(file)]) == 0
    sections = capsys.readouterr().out.splitlines()
    assert ("zone" in sections, "backup" in sections) == (True, is_listed)
