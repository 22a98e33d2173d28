"""The shell code of the pipelines, run against a fake ``onebaton`` and a fake code host."""

import hashlib
import io
import shutil
import sys
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.tools.pipelines.runner import (
    FAKE_ONEBATON,
    Result,
    Runner,
    create_repository,
    git,
    read_yaml,
)
from tests.tools.pipelines.service import REPOSITORY, Service, serving

pytestmark = pytest.mark.integration

PLAN = "<!-- onebaton-plan zone=lab -->"
REPORT = "<!-- onebaton-report zone=lab -->"
TOKEN, JOB_TOKEN = "token-of-the-bot", "token-of-one-job"
BOT = "github-actions[bot]"
HEAD = "a" * 40
RUN_URL = "https://ci.example.org/runs/5"
REBAKE_BRANCH, LOCK_BRANCH = "onebaton-rebake-lab", "onebaton-lock-lab"
PENDING_PLAN = {"status": 3, "writes": {"--out": "planned", "--markdown": f"{PLAN}\nthe plan"}}
REFUSAL = {"status": 4, "out": "error: z-a2 is unhealthy"}
#: During its backup, only the job's script gets a signal, as on GitHub.
CANCELLED_BACKUP = """\
#!/bin/bash
echo "$*" >> "$FAKE_DIRECTORY/calls"
trap 'echo finished its step; exit 0' TERM
case $1 in
  config) printf 'backup\\nclones\\n' ;;
  backup) kill -TERM "$PPID"; for _ in {1..300}; do sleep 0.1; done ;;
esac
"""

both_systems = pytest.mark.parametrize("system", ["github", "gitlab"])
gitlab_only = pytest.mark.parametrize("system", ["gitlab"])


@pytest.fixture(scope="module")
def repository(tmp_path_factory) -> Path:
    return create_repository(tmp_path_factory.mktemp("repository"), "cluster.yaml")


@pytest.fixture
def system() -> str:
    return "github"


@pytest.fixture
def service(repository, tmp_path) -> Iterator[Service]:
    tokens = {
        ("Authorization", f"Bearer {TOKEN}"): BOT,
        ("PRIVATE-TOKEN", TOKEN): BOT,
        ("JOB-TOKEN", JOB_TOKEN): "job",
    }
    with serving(Service(shutil.copytree(repository, tmp_path / "origin"), tokens)) as service:
        yield service


@pytest.fixture
def runner(system, service, tmp_path) -> Iterator[Runner]:
    """A runner on main's head. No test may pass a token as an argument, or to another host."""
    sha = git(service.origin, "rev-parse", "main")
    env = {
        "github": {
            "GITHUB_TOKEN": TOKEN,
            "GITHUB_API_URL": service.url,
            "GITHUB_REPOSITORY": REPOSITORY,
            "GITHUB_SHA": sha,
            "GITHUB_REF_NAME": "main",
            "GITHUB_ACTOR": "op",
        },
        "gitlab": {
            "ONEBATON_GITLAB_TOKEN": TOKEN,
            "CI_JOB_TOKEN": JOB_TOKEN,
            "CI_API_V4_URL": service.url,
            "CI_PROJECT_ID": "42",
            "CI_COMMIT_SHA": sha,
            "CI_COMMIT_BRANCH": "main",
            "CI_DEFAULT_BRANCH": "main",
            "CI_MERGE_REQUEST_IID": "7",
            "GITLAB_USER_LOGIN": "op",
        },
    }[system]
    runner = Runner(tmp_path / "runner", service.origin, system, env | {"RUN_URL": RUN_URL})
    yield runner
    assert "token-of" not in runner.curl_arguments
    assert service.leaked == []


def merge(service: Service) -> None:
    """List main's head as the merge of pull request 7, with the fields of both systems."""
    service.pulls.append(
        {
            "merge_commit_sha": git(service.origin, "rev-parse", "main"),
            **{"number": 7, "head_sha": HEAD, "base": "main", "merged_at": "2026-01-01T00:00:00Z"},
            **{"iid": 7, "sha": HEAD, "target_branch": "main", "state": "merged"},
        }
    )


def store_github_plan(service: Service, plan: str) -> None:
    """Add a successful run of the plan workflow, with its artifact."""
    number = len(service.runs) + 1
    service.runs.append(
        {
            "id": number,
            "run_number": number,
            "workflow": "plan.yml",
            "head_sha": HEAD,
            "event": "pull_request",
            "from": REPOSITORY,
            "conclusion": "success",
        }
    )
    artifact = {"id": number, "run": number, "name": "plan", "expired": False, "created_at": ""}
    service.artifacts.append(artifact)
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("plan.json", plan)
    service.files[number] = content.getvalue()


def store_gitlab_plan(service: Service, commit: str) -> None:
    for name, text in (("plan.json", "reviewed"), ("plan.commit", commit)):
        service.files["refs/merge-requests/7/head", "onebaton-cluster-plan", name] = text.encode()


def run_gitlab_job(runner: Runner, name: str, **env: str) -> Result:
    jobs = read_yaml(runner.checkout / ".gitlab/onebaton-cluster.gitlab-ci.yml")
    return runner.shell("\n".join(jobs[f"onebaton-cluster-{name}"]["script"]), **env)


def run_github_step(runner: Runner, step_id: str, **env: str) -> Result:
    workflow = read_yaml(runner.checkout / ".github/workflows/onebaton-cluster-rollout.yml")
    (step,) = (step for step in workflow["jobs"]["rollout"]["steps"] if step.get("id") == step_id)
    return runner.shell(step["run"], **env)


def respond_to_rollout(runner: Runner, status: int, *, saves_report: bool = True) -> None:
    new = {"report": {"writes": {"--out": f"the report of this run {'x' * 70000}"}}}
    runner.respond(
        rollout={"status": status, "out": "the log", "then": new if saves_report else {}},
        report={"writes": {"--out": "the report of another run"}},
        plan={},
    )


def respond_to_rebake(runner: Runner, version: str) -> None:
    files = {"cluster.lock": f"openssl {version}\n"}
    rebake = {"status": 3, "out": f"openssl 3.0.16 {version}", "files": files}
    runner.respond(rebake=rebake, plan=PENDING_PLAN)


def commit_lock(runner: Runner, text: str) -> None:
    (runner.checkout / "cluster.lock").write_text(text)
    git(runner.checkout, "add", "cluster.lock")
    git(runner.checkout, "commit", "--quiet", "--message", "Lock the image")
    sha = git(runner.checkout, "rev-parse", "main")
    runner.env |= {"GITHUB_SHA": sha, "CI_COMMIT_SHA": sha}


def test_pending_changes_are_a_successful_plan(runner):
    runner.respond(plan=PENDING_PLAN)
    assert runner.script("plan.sh").status == 0
    assert runner.calls == ["plan --plain --out plan.json --markdown plan.md --bake --rehearse"]
    assert runner.read("plan.json") == "planned"


def test_a_refused_plan_leaves_a_comment_and_no_plan_file(runner):
    runner.respond(plan=REFUSAL | {"writes": {"--out": "partial"}})
    assert runner.script("plan.sh").status == 4
    assert runner.read("plan.json") is None
    assert runner.read("plan.md").startswith(PLAN)
    assert "z-a2 is unhealthy" in runner.read("plan.md")


@both_systems
def test_only_the_bots_own_comment_is_updated(runner, service):
    service.write("stranger", f"{PLAN}\nforged")
    for number in range(120):
        service.write("stranger", f"comment {number}")
    for text in ("first", "second"):
        (runner.checkout / "plan.md").write_text(f"{PLAN}\n{text}")
        assert runner.script("comment.sh", "7", PLAN, "plan.md").status == 0
        assert service.by(BOT) == [f"{PLAN}\n{text}"]
    assert service.comments[0]["body"] == f"{PLAN}\nforged"
    assert "per_page" in runner.curl_arguments


def test_github_fetches_the_newest_plan_of_the_merged_head(runner, service):
    merge(service)
    store_github_plan(service, "first")
    store_github_plan(service, "second")
    result = runner.script("reviewed-plan.sh", "plan.yml", "plan")
    assert (result.status, result.stdout) == (0, "pull=7\n"), result.output
    assert runner.read("plan.json") == "second"


@pytest.mark.parametrize(
    ("kind", "change", "message"),
    [
        pytest.param("pulls", {"merge_commit_sha": "0"}, "no pull request", id="direct push"),
        pytest.param("pulls", {"head_sha": "0"}, "never ran for its head", id="newer head"),
        pytest.param("runs", {"from": "fork/zones"}, "never ran for its head", id="fork"),
        pytest.param("runs", {"conclusion": "failure"}, ": failure", id="failed run"),
        pytest.param("artifacts", {"expired": True}, "has expired", id="expired"),
    ],
)
def test_github_refuses_an_unreviewed_plan(runner, service, kind, change, message):
    merge(service)
    store_github_plan(service, "unreviewed")
    getattr(service, kind)[0].update(change)
    (runner.checkout / "plan.json").write_text("committed")
    result = runner.script("reviewed-plan.sh", "plan.yml", "plan")
    assert (result.status, runner.read("plan.json")) == (4, None)
    assert message in result.output


@pytest.mark.parametrize(
    ("status", "job_status", "outcome"),
    [(0, 0, "finished"), (3, 0, "is waiting for approval"), (1, 1, "failed (status 1)")],
)
def test_a_rollout_is_reported(runner, status, job_status, outcome):
    respond_to_rollout(runner, status)
    assert run_github_step(runner, "rollout").status == job_status
    assert "rollout --plan plan.json --plain" in runner.calls
    comment = runner.read("report.md")
    assert comment.startswith(REPORT)
    assert all(text in comment for text in (outcome, RUN_URL, "the report of this run"))
    assert len(comment) < 65_536
    assert runner.read("report.html")


def test_a_refused_rollout_does_not_show_the_report_of_another_run(runner):
    respond_to_rollout(runner, 4, saves_report=False)
    assert run_github_step(runner, "rollout").status == 4
    comment = runner.read("report.md")
    assert "was refused" in comment
    assert "the log" in comment
    assert "another run" not in comment


@both_systems
@pytest.mark.parametrize(
    ("command", "options"),
    [("continue", "--reviewed --as op"), ("abort", "--yes"), ("rollback", "--yes")],
)
def test_manual_commands(runner, system, command, options):
    runner.respond(report={}, **{command: {"status": 1}})
    if system == "github":
        assert run_github_step(runner, "manual", COMMAND=command).status == 1
    else:
        assert run_gitlab_job(runner, command).status == 1
    assert f"{command} {options} --plain" in runner.calls


def test_github_rejects_other_manual_commands(runner):
    assert run_github_step(runner, "manual", COMMAND="destroy").status == 2
    assert runner.calls == []


@gitlab_only
def test_gitlab_plans_and_comments_without_signing(runner, service):
    runner.respond(config={}, plan=PENDING_PLAN)
    env = {"CI_MERGE_REQUEST_SOURCE_BRANCH_SHA": HEAD, "ONEBATON_SIGN_KEY": "key.pem"}
    assert run_gitlab_job(runner, "plan", **env).status == 0
    assert [call.split()[0] for call in runner.calls] == ["config", "plan"]
    assert "--sign" not in runner.calls[-1]
    assert runner.read("plan.commit") == HEAD
    assert service.by(BOT) == [f"{PLAN}\nthe plan"]


@gitlab_only
@pytest.mark.parametrize("token", [TOKEN, ""])
def test_gitlab_comments_on_a_refusal_if_it_has_a_token(runner, service, token):
    runner.respond(config={}, plan=REFUSAL)
    result = run_gitlab_job(runner, "plan", ONEBATON_BAKE="false", ONEBATON_GITLAB_TOKEN=token)
    assert result.status == 4
    assert "--bake" not in runner.calls[-1]
    assert service.by(BOT) == ([runner.read("plan.md")] if token else [])


@gitlab_only
def test_gitlab_signs_and_applies_the_reviewed_plan(runner, service):
    merge(service)
    store_gitlab_plan(service, HEAD)
    respond_to_rollout(runner, 0)
    result = run_gitlab_job(runner, "rollout", ONEBATON_SIGN_KEY="key.pem")
    assert result.status == 0, result.output
    assert runner.read("plan.json") == "reviewed"
    assert [call for call in runner.calls if not call.startswith("report")] == [
        "plan --sign plan.json --sign-key key.pem --plain",
        "rollout --plan plan.json --plain",
    ]
    assert service.by(BOT) == [runner.read("report.md")]


@gitlab_only
def test_gitlab_neither_signs_nor_applies_an_unreviewed_plan(runner, service):
    def assert_refused(status: int, message: str, **env: str) -> None:
        result = run_gitlab_job(runner, "rollout", ONEBATON_SIGN_KEY="key.pem", **env)
        assert (result.status, runner.calls, runner.read("plan.json")) == (status, [], None)
        assert message in result.output

    store_gitlab_plan(service, "an older head")
    assert_refused(4, "no merge request was merged")
    merge(service)
    assert_refused(4, "has no plan for its head")
    assert_refused(69, "set ONEBATON_GITLAB_TOKEN", ONEBATON_GITLAB_TOKEN="")


@gitlab_only
def test_gitlab_keeps_the_aws_token_private_and_removes_it(runner):
    template = read_yaml(runner.checkout / ".gitlab/onebaton-cluster.gitlab-ci.yml")[
        ".onebaton-cluster-near"
    ]
    env = {"CI_PROJECT_DIR": ".", "ONEBATON_AWS_ROLE": "role", "ONEBATON_AWS_TOKEN": "identity"}
    show = 'echo "$AWS_ROLE_ARN"; stat -c %a "$AWS_WEB_IDENTITY_TOKEN_FILE"'
    assert runner.shell(template["before_script"][-1] + show, **env).stdout == "role\n600\n"
    assert runner.read(".onebaton-aws-token") == "identity"
    runner.shell("\n".join(template["after_script"]), **env)
    assert runner.read(".onebaton-aws-token") is None


@pytest.mark.parametrize(("doctor", "drift", "first_failure"), [(0, 0, 0), (0, 3, 3), (4, 3, 4)])
def test_the_nightly_job_runs_every_check_and_the_backup(runner, doctor, drift, first_failure):
    runner.respond(
        config={"out": "backup"},
        doctor={"status": doctor, "out": "examined"},
        drift={"status": drift, "out": "compared"},
        backup={"out": "stored"},
    )
    assert runner.script("night.sh").status == first_failure
    for text in (f"doctor (status {doctor})", f"drift (status {drift})", "compared", "stored"):
        assert text in runner.read("night.md")


@pytest.mark.parametrize(
    ("sections", "env", "failing", "commands"),
    [
        ("backup\nclones", {}, "", ["backup create", "drill", "backup prune"]),
        ("backup\nclones", {}, "backup", ["backup create"]),
        ("backup\nclones", {}, "drill", ["backup create", "drill"]),
        ("backup\nclones", {"ONEBATON_BACKUP": "false"}, "", ["drill"]),
        ("backup\nclones", {"ONEBATON_DRILL": "false"}, "", ["backup create", "backup prune"]),
        ("backup\nzone", {}, "", ["backup create", "backup prune"]),
        ("clones\nzone", {}, "", []),
    ],
)
def test_the_nightly_job_takes_the_backup_that_it_tests(runner, sections, env, failing, commands):
    responses = {name: {"status": int(name == failing)} for name in ("backup", "drill")}
    runner.respond(config={"out": sections}, doctor={}, drift={}, **responses)
    assert runner.script("night.sh", **env).status == bool(failing)
    assert runner.calls[3:] == [f"{command} --plain" for command in commands]


def test_a_cancelled_nightly_job_lets_its_command_finish_and_starts_no_other(runner):
    runner.add_tool("onebaton", CANCELLED_BACKUP)
    assert runner.script("night.sh").status == 130
    assert [call.split()[0] for call in runner.calls] == ["config", "doctor", "drift", "backup"]
    assert "finished its step" in runner.read("night.md")


@both_systems
@pytest.mark.parametrize("config", ["cluster.yaml", "zones.d/prod"])
def test_the_running_image_is_locked_before_any_rebake(runner, service, config):
    lock = str(Path(config).with_suffix(".lock"))
    (runner.checkout / lock).parent.mkdir(exist_ok=True)
    runner.respond(images={"files": {lock: "running\n"}})
    result = runner.script("rebake.sh", ONEBATON_CONFIG=config)
    assert (result.status, runner.calls) == (0, ["images lock --plain"]), result.output
    assert len(service.proposed) == 1
    assert git(service.origin, "show", f"{LOCK_BRANCH}:{lock}") == "running"


def test_a_first_lock_file_never_names_a_rebaked_image(runner, service):
    runner.respond(images={"status": 2}, rebake={"status": 3, "files": {"cluster.lock": "newer"}})
    assert (runner.script("rebake.sh").status, service.proposed) == (3, [])


@both_systems
def test_newer_packages_are_proposed_in_one_pull_request(runner, service, system):
    commit_lock(runner, "openssl 3.0.16\n")
    runner.respond(rebake={})
    assert runner.script("rebake.sh").status == 0
    assert service.proposed == []
    fields = {
        "github": ("head", "base", "body"),
        "gitlab": ("source_branch", "target_branch", "description"),
    }[system]
    for version in ("3.0.17", "3.0.18"):
        respond_to_rebake(runner, version)
        result = runner.script("rebake.sh")
        assert result.status == 0, result.output
        (proposal,) = service.proposed
        source, target, text = (proposal[field] for field in fields)
        assert (source, target) == (REBAKE_BRANCH, "main")
        assert f"openssl 3.0.16 {version}" in text
        assert text.startswith(f"{PLAN}\nthe plan")
        assert git(service.origin, "show", f"{source}:cluster.lock") == f"openssl {version}"

    # The same image creates no commit, so the plan and its approval stay valid.
    service.requests.clear()
    assert runner.script("rebake.sh").status == 0
    assert [path for method, path in service.requests if method == "POST"] == []

    # Merged, but not rolled out.
    commit_lock(runner, "openssl 3.0.18\n")
    service.proposed.clear()
    assert (runner.script("rebake.sh").status, service.proposed) == (3, [])


@gitlab_only
def test_gitlab_needs_a_token_to_propose_packages(runner):
    commit_lock(runner, "openssl 3.0.16\n")
    respond_to_rebake(runner, "3.0.17")
    result = runner.script("rebake.sh", ONEBATON_GITLAB_TOKEN="")
    assert result.status == 69
    assert "ONEBATON_GITLAB_TOKEN is not set" in result.output


@both_systems
@pytest.mark.parametrize(
    ("committed", "status", "is_proposed"),
    [
        ("old\n", 0, True),
        ("new\n", 0, False),
        ("", 0, False),
        ("old\n", 3, False),
        ("old\n", 1, False),
    ],
    ids=["changed", "unchanged", "untracked", "waiting", "failed"],
)
def test_a_finished_rollout_proposes_its_lock_file(runner, service, committed, status, is_proposed):
    if committed:
        commit_lock(runner, committed)
    runner.respond(report={}, rollout={"status": status, "files": {"cluster.lock": "new\n"}})
    if runner.system == "gitlab":
        assert run_gitlab_job(runner, "resume").status == (status == 1)
    else:
        (output := runner.directory / "output").touch()
        assert run_github_step(runner, "rollout", GITHUB_OUTPUT=str(output)).status == (status == 1)
        assert service.requests == []
        if content := output.read_text().removeprefix("lock=").strip():
            git(runner.checkout, "restore", "cluster.lock")
            workflow = read_yaml(runner.checkout / ".github/workflows/onebaton-cluster-rollout.yml")
            result = runner.shell(workflow["jobs"]["lock"]["steps"][-1]["run"], CONTENT=content)
            assert result.status == 0, result.output
    assert len(service.proposed) == is_proposed
    if is_proposed:
        assert git(service.origin, "show", f"{LOCK_BRANCH}:cluster.lock") == "new"


@gitlab_only
def test_a_rollout_stays_finished_if_its_lock_file_cannot_be_proposed(runner):
    commit_lock(runner, "old\n")
    runner.respond(report={}, rollout={"files": {"cluster.lock": "new\n"}})
    assert run_gitlab_job(runner, "resume", ONEBATON_GITLAB_TOKEN="").status == 0
    assert "cluster.lock could not be proposed" in runner.read("report.md")


def build_wheel(directory: Path) -> Path:
    """Package the fake ``onebaton``, so that pip can install it without a network."""
    wheel = directory / "fake-1.0-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("fake.py", FAKE_ONEBATON)
        for name, text in {
            "METADATA": "Metadata-Version: 2.1\nName: fake\nVersion: 1.0\n",
            "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
            "entry_points.txt": "[console_scripts]\nonebaton = fake:run\n",
            "RECORD": "",
        }.items():
            archive.writestr(f"fake-1.0.dist-info/{name}", text)
    return wheel


def test_packages_are_installed_only_with_matching_hashes(runner, tmp_path):
    venv, wheel = str(tmp_path / "venv"), build_wheel(tmp_path)
    runner.respond(version={"out": "the fake"})
    (requirements := runner.checkout / ".github/onebaton/requirements.txt").unlink()
    assert runner.script("install.sh", venv).status == 0
    (runner.bin / "onebaton").unlink()
    assert runner.script("install.sh", venv).status == 69
    # Creating the virtual environment takes seconds, so it is done once.
    runner.add_tool("python3", f'#!/bin/sh\n[ -d {venv} ] || exec {sys.executable} "$@"\n')
    for option, expected in {
        "": "Hashes are required",
        f"--hash=sha256:{'0' * 64}": "DO NOT MATCH THE HASHES",
        f"--hash=sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}": "the fake",
    }.items():
        requirements.write_text(f"file://{wheel} {option}\n")
        result = runner.script("install.sh", venv)
        assert expected in result.output
        assert (result.status == 0) is (expected == "the fake")
