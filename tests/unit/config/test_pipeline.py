"""Where workflows are written, what they are called, and what an operator must do."""

import importlib
import re
from pathlib import Path

import pytest
import typer

from onebaton.config import pipeline
from onebaton.config.load import load
from onebaton.config.starter import Choices, write_config
from onebaton.errors import ConfigError, UsageError
from onebaton.main import COMMANDS


@pytest.fixture
def repository(tmp_path):
    """A git repository with the file that a new user begins with."""
    (tmp_path / ".git").mkdir()
    write_config(
        tmp_path / "cluster.yaml", Choices("podman", "lab", "6.10.5", None, full=True), force=False
    )
    return tmp_path


def change(repository: Path, old: str, new: str) -> None:
    path = repository / "cluster.yaml"
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new))


def needs(repository: Path) -> str:
    result = pipeline.write_pipeline("github", repository / "cluster.yaml", force=True)
    return "\n".join(result.needs)


def test_the_files_that_it_names_may_be_elsewhere(repository):
    with pytest.raises(ConfigError, match=r"cluster\.yaml"):
        load(repository / "cluster.yaml", examples=True)
    assert load(repository / "cluster.yaml", files=False, examples=True).zone.name == "lab"
    assert "`state` is inside the checkout" in needs(repository)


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
    change(repository, "env: ONE_PASSWORD", "file: /etc/onebaton/oneadmin")
    change(repository, "s3://bucket/lab", "/var/lib/onebaton/lab")
    assert needs(repository) == ""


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
    files = pipeline.render_pipeline("github", Path(place), "lab")
    plan = files[f".github/workflows/onebaton-{slug}-plan.yml"]
    rollout = files[f".github/workflows/onebaton-{slug}-rollout.yml"]
    assert f'ONEBATON_CONFIG: "{place}"' in plan
    assert f"onebaton-{slug}-plan.yml" in rollout
    directory = place.rpartition("/")[0]
    assert (f'paths: ["{directory}/**", ".github/**"]' in rollout) is bool(directory)
    assert ("paths: [" in rollout) is bool(directory)


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_nothing_that_others_write_and_no_secret_is_part_of_them(system):
    for path, text in pipeline.render_pipeline(system, Path("cluster.yaml"), "lab").items():
        assert "{{ " not in text.replace("${{ ", ""), path
        assert "secrets." not in text, path
        assert "cancel-in-progress: true" not in text, path
        assert "pull_request_target" not in text, path
        assert "onebaton==" not in text, path


@pytest.mark.parametrize("system", ["github", "gitlab"])
def test_no_key_is_where_a_pull_requests_code_runs(system):
    files = pipeline.render_pipeline(system, Path("cluster.yaml"), "lab")
    place = {"github": "workflows/onebaton-cluster-plan.yml", "gitlab": "onebaton/plan.sh"}[system]
    assert "SIGN_KEY" not in files[f".{system}/{place}"] + files[f".{system}/onebaton/plan.sh"]


def test_actions_are_pinned_and_few():
    files = pipeline.render_pipeline("github", Path("cluster.yaml"), "lab")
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
    ('onebaton "$command" --plain', "doctor --plain"),
    ('onebaton "$command" --plain', "drift --plain"),
    ('onebaton "$command" --plain', "drill --plain"),
    ('onebaton rebake --plain --packages "$packages"', "rebake --plain --packages p"),
)


@pytest.mark.parametrize(
    ("text", "words"), COMMAND_LINES, ids=[words for _, words in COMMAND_LINES]
)
def test_the_commands_take_what_the_workflows_say(text, words):
    files = pipeline.render_pipeline("github", Path("cluster.yaml"), "lab")
    assert any(text in content for content in files.values())
    name, *arguments = words.split()
    module, _ = COMMANDS[name]
    app = importlib.import_module(f"onebaton.commands.{module}").app
    command = typer.main.get_command(app).commands[name]
    if name in ("config", "report"):
        command = command.commands[arguments.pop(0)]
    # Parsed, and not run; an option that is none raises.
    context = command.make_context(name, list(arguments))
    assert context.args == []


def test_gitlab_takes_the_link_to_the_plan():
    """It refuses names with anything else in them, which its schema does not check."""
    files = pipeline.render_pipeline("gitlab", Path("cluster.yaml"), "lab-2")
    (name,) = re.findall(r"expose_as: (.*)", files[".gitlab/onebaton-cluster.gitlab-ci.yml"])
    assert re.fullmatch(r"\w[-\w ]*", name)


def test_gitlabs_entry_is_left_as_it_is(repository):
    entry = repository / ".gitlab-ci.yml"
    entry.write_text("mine")
    result = pipeline.write_pipeline("gitlab", repository / "cluster.yaml", force=True)
    assert entry.read_text() == "mine"
    assert ".gitlab/onebaton-cluster.gitlab-ci.yml" in result.needs[0]
    assert entry not in result.written


def test_nothing_is_written_if_one_file_blocks(repository):
    there = repository / ".github/onebaton/plan.sh"
    there.parent.mkdir(parents=True)
    there.write_text("mine")
    with pytest.raises(UsageError) as caught:
        pipeline.write_pipeline("github", repository / "cluster.yaml", force=False)
    assert caught.value.details == (".github/onebaton/plan.sh",)
    assert list(repository.rglob("*.yml")) == []
    result = pipeline.write_pipeline("github", repository / "cluster.yaml", force=True)
    assert len(result.written) == 13
    assert pipeline.write_pipeline("github", repository / "cluster.yaml", force=False).written == ()


def test_it_has_to_be_in_a_repository(repository):
    (repository / ".git").rmdir()
    with pytest.raises(UsageError, match="is not in a git repository"):
        pipeline.write_pipeline("github", repository / "cluster.yaml", force=False)
