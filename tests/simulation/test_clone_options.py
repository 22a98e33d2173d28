"""What ``clone`` decides and refuses before it bakes, creates or destroys anything."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.tool import running_zone

from onebaton.context.context import Context
from onebaton.core.config.load import load
from onebaton.core.errors import RefusedError
from onebaton.core.model.node import ClonePhase
from onebaton.core.options import Options
from onebaton.maintenance.clone.clone import CONFIG_FILE, Clone, noted
from onebaton.usecases import clones, cloning, rehearse

PLANNED = "the clone would be built now"


@pytest.fixture
def done(monkeypatch) -> list[str]:
    """What was baked and destroyed. Each run ends before the clone's first machine."""
    calls = []

    def stop(*_):
        raise RefusedError(PLANNED)

    def bake(context, **_):
        calls.append(f"bake {context.config.image.version}")

    monkeypatch.setattr(cloning, "begin_change", stop)
    monkeypatch.setattr(cloning, "bake_while_locked", bake)
    monkeypatch.setattr(clones, "_destroy_machines", lambda *_: calls.append("destroy"))
    return calls


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, done) -> Commands:
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    made.edit("ssh:", "clones: {subnets: [10.0.1.0/28]}\nssh:")
    simulate(monkeypatch, made.cluster, {"store": made.store, "catalogue": made.catalogue})
    return made


def plan(zone: Commands, command: str, *options: str) -> Clone:
    zone.refused(f"clone {command}", "staging", *options, naming=PLANNED)
    return noted(zone.store, "staging").load()


def change_note(zone: Commands, **fields) -> None:
    note = noted(zone.store, "staging")
    note.save(replace(note.load(), **fields))


@pytest.mark.parametrize("command", ["refresh", "create"], ids=["refreshed", "resumed"])
def test_a_clone_keeps_its_options_until_others_are_given(zone: Commands, command):
    zone.add_image(NEXT)
    plan(zone, "create", "--version", "7.4.0", "--size", "3", "--ttl", "2h")
    kept = plan(zone, command)
    assert (kept.version, kept.size, kept.ttl) == ("7.4.0", 3, "2h")
    other = plan(zone, command, "--version", "6.10.5")
    assert (other.version, other.size, other.ttl) == ("6.10.5", 3, "2h")


def test_a_refresh_bakes_a_version_whose_image_is_gone(zone: Commands, done):
    plan(zone, "create", "--version", "7.4.0")
    plan(zone, "refresh")
    assert done == ["bake 7.4.0", "destroy", "bake 7.4.0"]


def test_a_rehearsal_in_a_clone_is_of_the_configured_version(zone: Commands, monkeypatch):
    def migrate(clone, **_):
        raise RefusedError(f"{clone.config.zone.name} to {clone.config.image.version}")

    plan(zone, "create")
    monkeypatch.setattr(rehearse, "_migrate", migrate)
    zone.edit("version: 6.10.5", "version: 7.4.0")
    zone.refused("rehearse", "staging", "--in", "clone", naming="z-staging to 7.4.0")


def test_a_clone_gets_the_first_setting_after_its_creation(zone: Commands):
    plan(zone, "create")
    (zone.folder / "opennebula").mkdir()
    options = Options(zone.config, clone="staging")
    section = Context(options, None, None).config.configuration
    assert section.directory == str(zone.folder / "opennebula")


def test_the_settings_of_a_clone_of_an_earlier_onebaton_are_read(zone: Commands):
    plan(zone, "create")
    file = load(zone.config).clones_directory / "staging" / CONFIG_FILE
    text = file.read_text().replace("cut: auto", "cut: plain")
    file.write_text(text.replace("  gates:\n", "  gates:\n    expected_seed_s: 60.0\n"))
    assert "expected_seed_s" in file.read_text()
    assert (
        Context(Options(zone.config, clone="staging"), None, None).config.rollout.cut == "offline"
    )


def test_a_clone_is_never_of_an_earlier_series_than_its_data(zone: Commands):
    zone.refused("clone", "staging", "--version", "6.8.0", naming="cannot be migrated back")
    plan(zone, "create")
    change_note(zone, version="6.8.0")
    assert plan(zone, "refresh").version == "6.10.0"


@pytest.mark.parametrize("option", ["--version=6.10.5", "--size=3", "--ttl=1h", "--from=backup"])
def test_a_resumed_run_does_not_ignore_another_option(zone: Commands, option):
    plan(zone, "create")
    change_note(zone, phase=ClonePhase.CHANGED)
    zone.refused("clone", "staging", option, naming=f"another {option.partition('=')[0]}")
    plan(zone, "create", "--size=1")


@pytest.mark.parametrize(
    ("setting", "problem"),
    [
        ("users: {nobody: {file: secrets/oneadmin}}", "lacks nobody"),
        ("hooks: [billing]", "lacks billing"),
        ("users: {tester: {env: UNSET_PASSWORD}}", "UNSET_PASSWORD"),
        ("scrub: cluster.yaml", "rules"),
    ],
)
def test_wrong_settings_cost_no_bake_and_no_clone(
    zone: Commands, done, monkeypatch, setting, problem
):
    def require_named(_database, _rules, testers, hooks):
        raise RefusedError(f"production lacks {' '.join([*testers, *hooks])}")

    monkeypatch.setattr(cloning.scrub, "require_named", require_named)
    plan(zone, "create")
    change_note(zone, phase=ClonePhase.READY)
    before = noted(zone.store, "staging").load()
    zone.edit("clones: {subnets: [", f"clones: {{{setting}, subnets: [10.0.2.0/28, ")
    for words in (["clone", "other"], ["clone refresh", "staging"]):
        assert zone.run(*words, "--version", "7.4.0") != 0
        assert problem in zone.err
    assert (done, cloning.clones.find_clones(zone.store)) == ([], (before,))


def test_a_clone_of_an_unknown_series_says_what_cannot_be_judged(zone: Commands):
    assert plan(zone, "create", "--version", "9.2.0").version == "9.2.0"
    assert "warning: onebaton does not know OpenNebula 9.2" in zone.err
