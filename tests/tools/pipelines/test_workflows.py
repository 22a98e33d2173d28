"""The generated workflows: linters, schemas, and which job can reach which credentials."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from tests.tools.pipelines.runner import create_repository, init, read_yaml

pytestmark = pytest.mark.integration

BIN = Path(sys.executable).parent
WORKFLOWS = ("night", "plan", "rebake", "rollout")
MANUAL = ("continue", "resume", "abort", "rollback", "rollback-discarding-writes", "finalize")
#: The variables that give a job more than read access, or a runner that has it.
PRIVILEGE = re.compile(r"ONEBATON_(AWS_[A-Z]+_ROLE|SIGN_KEY|ROLLOUT_RUNNER)")
ROLLOUT_PRIVILEGES = {"AWS_ROLLOUT_ROLE", "ROLLOUT_RUNNER"}


@pytest.fixture(scope="module")
def repository(tmp_path_factory) -> Path:
    """Two clusters in one repository."""
    directory = tmp_path_factory.mktemp("repository")
    return create_repository(directory, "cluster.yaml", "zones/prod/cluster.yaml")


@pytest.fixture(scope="module")
def workflows(repository) -> dict[str, dict]:
    directory = repository / ".github/workflows"
    return {name: read_yaml(directory / f"onebaton-cluster-{name}.yml") for name in WORKFLOWS}


@pytest.fixture(scope="module")
def github(workflows) -> dict[str, dict]:
    """GitHub's jobs by name."""
    return {name: job for file in workflows.values() for name, job in file["jobs"].items()}


@pytest.fixture(scope="module")
def gitlab(repository) -> dict[str, dict]:
    """GitLab's jobs by short name, each with the keys of the templates that it extends."""
    jobs = read_yaml(repository / ".gitlab/onebaton-cluster.gitlab-ci.yml")

    def extended(job: dict) -> dict:
        base = extended(jobs[job["extends"]]) if "extends" in job else {}
        return base | job | {"variables": base.get("variables", {}) | job.get("variables", {})}

    return {
        name.removeprefix("onebaton-cluster-"): extended(job)
        for name, job in jobs.items()
        if not name.startswith(".")
    }


def assert_passes(*command: str | Path, cwd: Path | None = None) -> None:
    done = subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def privileges(jobs: dict[str, dict]) -> dict[str, set[str]]:
    """All jobs define the default of the runner's tag; only its use counts."""
    default = '"ONEBATON_ROLLOUT_RUNNER":'
    texts = {name: json.dumps(job).replace(default, "") for name, job in jobs.items()}
    return {name: set(PRIVILEGE.findall(text)) for name, text in texts.items()}


def step_index(job: dict, text: str) -> int:
    (index,) = (index for index, step in enumerate(job["steps"]) if text in json.dumps(step))
    return index


def test_github_workflows_match_the_schema(repository):
    files = sorted((repository / ".github/workflows").iterdir())
    names = [f"onebaton-{c}-{name}.yml" for c in ("cluster", "zones-prod") for name in WORKFLOWS]
    assert [path.name for path in files] == names
    assert_passes(BIN / "check-jsonschema", "--builtin-schema", "vendor.github-workflows", *files)


def test_gitlab_pipelines_match_the_schema(repository):
    files = [repository / ".gitlab-ci.yml", *sorted((repository / ".gitlab").glob("*.yml"))]
    assert len(files) == 3
    schema = ("--builtin-schema", "vendor.gitlab-ci", "--data-transform", "gitlab-ci")
    assert_passes(BIN / "check-jsonschema", *schema, *files)


@pytest.mark.skipif(not shutil.which("actionlint"), reason="actionlint is not on PATH")
def test_actionlint_passes(repository):
    # The next test runs shellcheck once for all steps.
    assert_passes("actionlint", "-shellcheck=", cwd=repository)


def test_shellcheck_passes(repository, github, gitlab, tmp_path):
    scripts = sorted(repository.glob(".git[hl]*/onebaton/*.sh"))
    assert len(scripts) == 22
    blocks = [step["run"] for job in github.values() for step in job["steps"] if "run" in step]
    for job in gitlab.values():
        lines = [*job["before_script"], *job["script"]]
        blocks.append("\n".join(line for line in lines if isinstance(line, str)))
    for number, block in enumerate(blocks):
        assert "${{" not in block, "an expression could inject code into a script"
        scripts.append(tmp_path / f"{number}.sh")
        scripts[-1].write_text(f"#!/bin/bash\n{block}")
    assert_passes(BIN / "shellcheck", "--external-sources", *scripts)


def test_github_jobs_have_only_their_own_credentials(workflows, github):
    assert privileges(github) == {
        "check": set(),
        "plan": {"AWS_PLAN_ROLE"},
        "night": {"AWS_NIGHT_ROLE"},
        "rebake": {"AWS_BAKE_ROLE"},
        "rollout": {*ROLLOUT_PRIVILEGES, "SIGN_KEY"},
        "lock": set(),
    }
    assert all(workflow["permissions"] == {} for workflow in workflows.values())
    writable = {
        name: {scope for scope, access in job["permissions"].items() if access == "write"}
        for name, job in github.items()
    }
    assert writable == {
        "check": set(),
        "plan": {"id-token", "pull-requests"},
        "night": {"id-token"},
        "rebake": {"contents", "id-token", "pull-requests"},
        "rollout": {"id-token", "pull-requests"},
        "lock": {"contents", "pull-requests"},
    }
    assert github["lock"]["runs-on"] == github["check"]["runs-on"]
    assert github["lock"]["continue-on-error"] is True
    for job in github.values():
        checkout = job["steps"][step_index(job, "actions/checkout@")]
        assert checkout["with"] == {"persist-credentials": False}


def test_github_steps_get_the_token_only_if_they_call_the_api(github):
    for job in github.values():
        for step in job["steps"]:
            calls_api = re.search(r"(comment|reviewed-plan|rebake|lock)\.sh", step.get("run", ""))
            assert ("github.token" in json.dumps(step)) == bool(calls_api), step


def test_github_only_checks_the_pull_request_of_a_fork(workflows, github):
    assert set(workflows["plan"]["on"]) == {"pull_request"}
    assert github["check"]["runs-on"].startswith("ubuntu-")
    assert github["check"]["steps"][-1]["run"] == "onebaton config check --without-files"
    assert github["plan"]["needs"] == "check"
    is_no_fork = "github.event.pull_request.head.repo.full_name == github.repository"
    assert github["plan"]["if"] == is_no_fork


def test_github_changes_the_zone_only_from_main(workflows, github):
    assert set(workflows["rollout"]["on"]) == {"push", "workflow_dispatch"}
    assert github["rollout"]["if"] == "github.ref == 'refs/heads/main'"
    assert "ONEBATON_ENVIRONMENT" in github["rollout"]["environment"]
    is_enabled = "vars.ONEBATON_REBAKE == 'true'"
    assert github["rebake"]["if"] == f"{is_enabled} && github.ref == 'refs/heads/main'"


def test_github_signs_and_applies_a_plan_only_after_fetching_the_reviewed_one(workflows, github):
    job = github["rollout"]
    order = [step_index(job, text) for text in ("reviewed-plan.sh", "--sign ", "rollout --plan")]
    assert order == sorted(order)
    for step in (job["steps"][index] for index in order):
        # Without a status function in its condition, a step is skipped after a failure.
        assert step["if"].startswith("github.event_name == 'push'")
        assert "()" not in step["if"]
        assert "continue-on-error" not in step
    upload = github["plan"]["steps"][step_index(github["plan"], "upload-artifact")]
    assert "if" not in upload
    assert upload["with"]["path"] == "plan.json"
    assert upload["with"]["name"] == "onebaton-plan-${{ env.ONEBATON_ZONE }}"
    assert '"onebaton-plan-$ONEBATON_ZONE"' in job["steps"][order[0]]["run"]
    assert workflows["rollout"]["env"]["ONEBATON_PLAN_WORKFLOW"] == "onebaton-cluster-plan.yml"


def test_github_comments_on_failures_too(github):
    for job in (github["plan"], github["rollout"]):
        assert "!cancelled()" in job["steps"][step_index(job, "comment.sh")]["if"]


def test_gitlab_jobs_have_only_their_own_credentials(gitlab):
    assert privileges(gitlab) == {
        "check": set(),
        "plan": {"AWS_PLAN_ROLE"},
        "night": {"AWS_NIGHT_ROLE"},
        "rebake": {"AWS_BAKE_ROLE"},
        "rollout": {*ROLLOUT_PRIVILEGES, "SIGN_KEY"},
        **dict.fromkeys(MANUAL, ROLLOUT_PRIVILEGES),
    }
    assert not {"id_tokens", "tags"} & set(gitlab["check"])


def test_gitlab_jobs_run_only_on_their_own_events(gitlab):
    merge_request = '$CI_PIPELINE_SOURCE == "merge_request_event"'
    is_default = "$CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH"
    main = f'$CI_PIPELINE_SOURCE == "push" && {is_default}'
    schedule = '$CI_PIPELINE_SOURCE == "schedule"'
    is_no_fork = "$CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_PROJECT_ID"
    assert {name: job["rules"] for name, job in gitlab.items()} == {
        "check": [{"if": merge_request}],
        "plan": [{"if": f"{merge_request} && {is_no_fork}"}],
        "night": [{"if": f'{schedule} && {is_default} && $ONEBATON_REBAKE != "true"'}],
        "rebake": [{"if": f'{schedule} && $ONEBATON_REBAKE == "true"'}],
        "rollout": [{"if": main}],
        **{name: [{"if": main, "when": "manual", "allow_failure": True}] for name in MANUAL},
    }
    assert gitlab["plan"]["needs"] == ["onebaton-cluster-check"]
    assert {"plan.json", "plan.commit"} <= set(gitlab["plan"]["artifacts"]["paths"])


def test_gitlab_changes_the_zone_in_one_uninterrupted_job_at_a_time(gitlab):
    for job in (gitlab[name] for name in ("rollout", *MANUAL)):
        assert job["resource_group"] == job["environment"]["name"] == "onebaton-lab"
        assert job["interruptible"] is False


def test_gitlab_jobs_inherit_only_the_projects_tags(gitlab):
    for job in gitlab.values():
        assert (job["inherit"], job["dependencies"]) == ({"default": ["tags"]}, [])


def test_init_overwrites_an_edited_workflow_only_with_force(repository):
    name = ".github/workflows/onebaton-cluster-plan.yml"
    plan, config = repository / name, repository / "cluster.yaml"
    before = plan.read_text(), config.read_text()
    init(repository, "--pipeline", "github")
    plan.write_text("edited")
    output = init(repository, "--pipeline", "github", status=2)
    assert name in output
    assert "--force" in output
    assert plan.read_text() == "edited"
    init(repository, "--pipeline", "github", "--force")
    assert (plan.read_text(), config.read_text()) == before
