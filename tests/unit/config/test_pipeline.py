"""What the workflows are called, and what they contain."""

import importlib
import json
import re
from fnmatch import fnmatch
from pathlib import Path

import pytest
import typer

from onebaton.core.config.workflow_files import (
    Cluster,
    System,
    choose_slug,
    read_shared_files,
    render_workflows,
)
from onebaton.main import COMMANDS


def render(system: System, place: str = "cluster.yaml", zone: str = "lab") -> dict[str, str]:
    cluster = Cluster(choose_slug(Path(place), []), Path(place), zone)
    workflows = render_workflows(system, cluster, branch="main", stages=("test", "deploy"))
    return workflows | read_shared_files(system)


@pytest.mark.parametrize(
    ("place", "slug"),
    [
        ("cluster.yaml", "cluster"),
        ("prod/cluster.yaml", "prod"),
        ("Zones/EU West/cluster.yaml", "zones-eu-west"),
        ("prod/blue.yaml", "prod-blue"),
    ],
)
def test_each_cluster_has_workflows_of_its_own(place, slug):
    files = render("github", place)
    plan = files[f".github/workflows/onebaton-{slug}-plan.yml"]
    rollout = files[f".github/workflows/onebaton-{slug}-rollout.yml"]
    assert f'ONEBATON_CONFIG: "{place}"' in plan
    assert f"onebaton-{slug}-plan.yml" in rollout
    directory = place.rpartition("/")[0]
    assert (f'paths: ["{directory}/**", ".github/**"]' in rollout) is bool(directory)
    assert ("paths: [" in rollout) is bool(directory)


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_a_copied_lock_file_starts_the_jobs_of_its_cluster_only(system):
    filters = re.findall(
        r"(?:paths|changes): (\[\".*)", "".join(render(system, "prod/cluster.yaml").values())
    )
    assert len(filters) >= 2
    for patterns in map(json.loads, filters):
        # In both systems, **/ also matches no directory.
        globs = [pattern.replace("**/", "") for pattern in patterns]
        assert any(fnmatch("prod/cluster.lock", glob) for glob in globs)
        assert not any(fnmatch("staging/cluster.lock", glob) for glob in globs)


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_nothing_that_others_write_and_no_secret_is_part_of_them(system):
    for path, text in render(system).items():
        assert "{{ " not in text.replace("${{ ", ""), path
        assert "secrets." not in text, path
        assert "cancel-in-progress: true" not in text, path
        assert "pull_request_target" not in text, path
        assert "onebaton==" not in text, path


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_no_key_is_where_a_pull_requests_code_runs(system):
    files = render(system)
    place = {"github": "workflows/onebaton-cluster-plan.yml", "gitlab": "onebaton/plan.sh"}[system]
    assert "SIGN_KEY" not in files[f".{system}/{place}"] + files[f".{system}/onebaton/plan.sh"]


def test_actions_are_pinned_and_few():
    files = render("github")
    lines = [line for text in files.values() for line in text.splitlines() if "uses: " in line]
    actions = {line.partition("uses: ")[2] for line in lines}
    assert {action.partition("@")[0] for action in actions} == {
        "actions/checkout",
        "actions/setup-python",
        "actions/upload-artifact",
        "aws-actions/configure-aws-credentials",
    }
    assert len(actions) == 4
    assert all(action.partition("@v")[2].count(".") == 2 for action in actions)


#: What the workflows run: a part of their text, and the words that come of it.
COMMAND_LINES = (
    ("onebaton version", "version"),
    ("onebaton config check --without-files", "config check --without-files"),
    ("onebaton config check\n", "config check"),
    ("onebaton plan --plain --out plan.json", "plan --out p --markdown m --bake --rehearse"),
    ("onebaton plan --sign plan.json --sign-key", "plan --sign p --sign-key k --plain"),
    ("rollout.sh rollout --plan plan.json --plain", "rollout --plan plan.json --plain"),
    ('continue --reviewed --as "$GITHUB_ACTOR" --plain', "continue --reviewed --as op --plain"),
    ('rollout.sh "$COMMAND" --yes --plain', "abort --yes --plain"),
    ('rollout.sh "$COMMAND" --yes --plain', "rollback --yes --plain"),
    ('rollout.sh "$COMMAND" --yes --plain', "finalize --yes --plain"),
    (
        'onebaton report last --format json --out "$1"',
        "report show last --format json --out r.json",
    ),
    (
        "onebaton report last --format html --out report.html",
        "report show last --format html --out r",
    ),
    (
        "onebaton report last --format md --out report.body.md",
        "report show last --format md --out r",
    ),
    ("onebaton config sections", "config sections"),
    ("report doctor", "doctor --plain"),
    ("report drift", "drift --plain"),
    ("report backup create", "backup create --plain"),
    ("report drill", "drill --plain"),
    ("report backup prune", "backup prune --plain"),
    ("onebaton rebake --plain >", "rebake --plain"),
    ("onebaton images lock --plain", "images lock --plain"),
)


@pytest.mark.parametrize(
    ("text", "words"), COMMAND_LINES, ids=[words for _, words in COMMAND_LINES]
)
def test_the_commands_take_what_the_workflows_say(text, words):
    files = render("github")
    assert any(text in content for content in files.values())
    name, *arguments = words.split()
    module, _ = COMMANDS[name]
    app = importlib.import_module(f"onebaton.commands.{module}").app
    command = typer.main.get_command(app).commands[name]
    if name in ("backup", "config", "images", "report"):
        command = command.commands[arguments.pop(0)]
    # Parsed, and not run; an option that is none raises.
    context = command.make_context(name, list(arguments))
    assert context.args == []


def test_gitlab_takes_the_link_to_the_plan():
    """It refuses names with anything else in them, which its schema does not check."""
    files = render("gitlab", zone="lab-2")
    (name,) = re.findall(r"expose_as: (.*)", files[".gitlab/onebaton-cluster.gitlab-ci.yml"])
    assert re.fullmatch(r"\w[-\w ]*", name)
