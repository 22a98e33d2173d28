"""What ``assess`` prints, and what it finds before the bake."""

import io
import os
import pwd
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.fakes.examiner import sound
from tests.unit.adoption.test_draft import found, printed

from onebaton import main
from onebaton.checks.health.check import CloudInputs
from onebaton.checks.health.doctor import judge_cloud
from onebaton.core.config.load import load
from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.survey import CloudSurvey
from onebaton.output.report.console import PlainReporter
from onebaton.output.report.phases import PhaseReporter
from onebaton.upgrade.adoption.assessed import DIRECTORY
from onebaton.upgrade.adoption.option_names import name_options, naming_options
from onebaton.usecases import assess
from onebaton.usecases.adopt import Access, check_access


@pytest.fixture(autouse=True)
def _directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_no_line_reads_as_a_change_of_production():
    reporter = PhaseReporter(PlainReporter(log := io.StringIO(), verbose=True), name_options)
    reporter.begin("baking an image on this machine", "in the new image")
    reporter.note("carried over to onebaton-trial-1: /etc/one/oned.conf")
    reporter.progress("stopping cron and the operator's timers")
    for name in ("--password-file", "zone.credentials.password"):
        reporter.warn(f"{name}: pw is world-readable")
    assert [line.partition("  ")[2] for line in log.getvalue().splitlines()] == [
        "baking an image on this machine",
        "in the new image: stopping cron and the operator's timers",
        "warning: --password-file: pw is world-readable",
    ]


def test_the_help_does_not_deny_the_tools_that_it_needs(capsys):
    assert main.main(["--help"]) == main.main(["assess", "--help"]) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "no setup" not in text
    assert "Packer and podman" in text


def reword(call) -> OnebatonError:
    with pytest.raises(OnebatonError) as raised, naming_options():
        call()
    return raised.value


def test_an_error_in_the_generated_file_names_the_option():
    DIRECTORY.mkdir(parents=True)
    (file := DIRECTORY / "cluster.yaml").write_text("image: {repository: {url: 'ftp://mirror'}}")
    error = reword(lambda: load(file))
    assert any(line.startswith("--repository: ") for line in error.details), error.details
    assert "cluster.yaml" not in f"{error.summary} {error.resolution}"


@pytest.mark.parametrize(
    ("remedy", "reworded"),
    [
        ("Correct `image.base` in cluster.yaml.", "Correct `--base`."),
        ("It needs `image.repository.login`.", "It needs `--repository-login`."),
        ("Correct ssh.user and ssh.key.", "Correct --ssh-user and --ssh-key."),
        ("Check `systemctl status ssh.service`.", "Check `systemctl status ssh.service`."),
        ("Raise rollout.timeouts.seed_s.", "`onebaton rehearse` then makes the same trials."),
        ("Correct `image.scripts`.", "`onebaton rehearse` then makes the same trials."),
    ],
)
def test_a_remedy_can_be_followed_without_the_file(remedy: str, reworded: str):
    def fail():
        raise UnavailableError("it failed", resolution=remedy)

    assert reword(fail).resolution.endswith(reworded)


@pytest.mark.parametrize(
    ("seen", "obstacles"),
    [
        ({}, []),
        ({"database_server": "8.0.40 (MySQL Community Server)"}, ["database"]),
        ({"charset": ""}, ["database"]),
        ({"topology_remote": "db:3306", "charset": ""}, ["topology-remote"]),
        ({"topology_replicated": "Galera"}, ["topology-replicated"]),
    ],
)
def test_a_database_that_only_assess_can_read_is_a_problem_in_the_report(seen, obstacles):
    zone = found(Path.cwd(), printed(**seen))
    examiner = SimpleNamespace(examine=lambda _hosts: {zone.host.name: sound()})
    examinations = assess._examine_servers(SimpleNamespace(examiner=examiner), zone)
    judged = judge_cloud(CloudInputs("6.10.0", "7.4.0", examinations, CloudSurvey(), None))
    findings = [*assess._find_obstacles(zone), *(finding for _, finding in judged)]
    assert [finding.id for finding in findings if finding.blocks] == obstacles


@pytest.mark.parametrize("root_has_key", [False, True])
def test_under_sudo_the_default_key_may_be_the_users(tmp_path, monkeypatch, root_has_key: bool):
    monkeypatch.setenv("HOME", str(tmp_path / "root"))
    monkeypatch.setenv("SUDO_USER", "ada")
    monkeypatch.setattr(pwd, "getpwnam", lambda name: SimpleNamespace(pw_dir=f"{tmp_path}/{name}"))
    for home in ("ada", "root") if root_has_key else ("ada",):
        os.makedirs(f"{home}/.ssh")  # noqa: PTH103
        for name in ("id_ed25519", "id_ed25519.pub"):
            Path(home, ".ssh", name).touch()
    Path("pw").touch()
    access = Access("zone", "oneadmin", Path("pw"), "root", 22, Path("~/.ssh/id_ed25519"))
    home = "root" if root_has_key else "ada"
    assert check_access(access).ssh_key == tmp_path / home / ".ssh/id_ed25519"
