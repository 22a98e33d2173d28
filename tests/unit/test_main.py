"""From the words of a command to its function, and from what that does to screen and status."""

import errno
import json
import stat
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from types import ModuleType

import pytest
from tests.fakes.terminal import Terminal

from onebaton import main
from onebaton.commands import framework
from onebaton.core.errors import (
    ConfigError,
    DeadlineError,
    InterruptedRunError,
    LockedError,
    OnebatonError,
    RefusedError,
    Status,
    StepFailedError,
    UnavailableError,
    UnreadableError,
    UsageError,
)
from onebaton.core.model.image import Image, Schema
from onebaton.core.options import SHARED_OPTIONS, Options
from onebaton.core.views import ReportView
from onebaton.output.report.console import error_block
from onebaton.output.report.status import StatusView
from onebaton.upgrade.planner import PlanRow, PlanView
from onebaton.usecases import logs, proposal, rollout


@pytest.fixture
def command(monkeypatch):
    """Makes a command ``try`` of a use case, with these shared options."""

    def make(use_case, *shared):
        module = ModuleType("onebaton.commands.trying")
        module.app = framework.new_app()

        monkeypatch.setitem(SHARED_OPTIONS, "try", " ".join(shared))

        @framework.command(module.app, "try")
        def _try(call: framework.Call):
            return framework.Answer(use_case(call.obj))

        monkeypatch.setitem(sys.modules, module.__name__, module)
        monkeypatch.setitem(main.COMMANDS, "try", ("trying", "is tried"))

    return make


@pytest.mark.parametrize(
    ("kind", "status"),
    [
        (StepFailedError, 1),
        (UsageError, 2),
        (RefusedError, 4),
        (UnreadableError, 65),
        (UnavailableError, 69),
        (LockedError, 75),
        (DeadlineError, 75),
        (ConfigError, 78),
        (InterruptedRunError, 130),
    ],
)
def test_an_error_has_its_status_and_its_block(command, capsys, kind, status):
    def body(_options):
        raise kind("it broke", details=["n1: down", "n2: up\nsince noon"], resolution="Mend it.")

    command(body)
    assert main.main(["try"]) == status
    out, err = capsys.readouterr()
    assert out == ""
    # That somebody stopped a run is no error.
    head = "" if kind is InterruptedRunError else "error: "
    assert err == f"{head}it broke\n  - n1: down\n  - n2: up\n    since noon\n→ Mend it.\n"


def test_a_block_of_a_message_alone():
    assert error_block(OnebatonError("it broke")) == "error: it broke\n"


def test_an_interrupt_is_130(command, capsys):
    def body(_options):
        raise KeyboardInterrupt

    command(body)
    assert main.main(["try"]) == 130
    assert "interrupted" in capsys.readouterr().err


@pytest.mark.parametrize(("options", "status"), [([], 130), (["--follow"], 0)])
def test_an_interrupt_while_a_log_line_is_printed_ends_only_follow_well(
    monkeypatch, options, status
):
    def interrupt(_line):
        raise KeyboardInterrupt

    monkeypatch.setattr(logs, "stream_logs", lambda *_, **__: iter(["a line"]))
    monkeypatch.setattr(framework.console, "show_line", interrupt)
    assert main.main(["logs", *options]) == status


def test_a_bug_is_one_line_and_a_file_and_shows_no_value(command, capsys, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    def body(_options):
        password = "".join(["hun", "ter2"])
        raise RuntimeError(f"cannot use {password}")

    command(body)
    assert main.main(["try"]) == Status.BUG == 70
    out, err = capsys.readouterr()
    assert out == ""
    assert err.count("\n") == 1
    assert "RuntimeError" in err
    assert "hunter2" not in err
    (file,) = tmp_path.iterdir()
    assert str(file) in err
    assert "Traceback" in file.read_text()
    assert "password = " not in file.read_text().replace('password = "".join', "")
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


@pytest.mark.parametrize(
    ("error", "status", "said"),
    [
        (OSError(errno.EROFS, "Read-only", "/state/keys"), 69, "cannot use /state/keys: Read-only"),
        (OSError(errno.EACCES, "Denied", "/state/keys"), 69, "cannot use /state/keys: Denied"),
        (OSError(errno.ENOSPC, "No space"), 69, "a file on this machine: No space"),
        (OSError(errno.EPERM, "Not permitted"), 70, "has a bug"),
        (OSError(errno.ENOENT, "No such file", "/state/keys"), 70, "has a bug"),
    ],
)
def test_an_unusable_directory_is_no_bug(
    command, capsys, monkeypatch, tmp_path, *, error, status, said
):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    def body(_options):
        raise error

    command(body)
    assert main.main(["try"]) == status
    assert said in capsys.readouterr().err


def test_a_bug_is_told_where_nothing_can_be_written(command, capsys, monkeypatch, tmp_path):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "none"))

    def body(_options):
        raise RuntimeError

    command(body)
    assert main.main(["try"]) == 70
    assert "could not be written" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("argv", "status", "said"),
    [
        (["stats"], 2, "Did you mean 'status'?"),
        (["help", "stats"], 2, "Did you mean 'status'?"),
        (["--nothing"], 2, "there is no command '--nothing'"),
        (["status", "--nothing"], 2, "error: no such option: --nothing"),
        (["status", "more"], 2, "unexpected extra argument"),
        (["config"], 2, "error: missing command\n→ See: onebaton config --help\n"),
        ([], 2, "Usage: onebaton COMMAND"),
        (["config", "check", "-c", "none.yaml"], 78, "there is no configuration file none.yaml"),
    ],
)
def test_a_wrong_command_line(argv, *, status, said, capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    assert main.main(argv) == status
    out, err = capsys.readouterr()
    assert said in err
    assert out == ""


def test_the_help_names_every_command_and_every_command_has_help(capsys):
    assert main.main(["--help"]) == 0
    text = capsys.readouterr().out
    here = {path.stem for path in Path(main.__file__).parent.joinpath("commands").glob("*.py")}
    assert {module for module, _ in main.COMMANDS.values()} == here - {"__init__", "framework"}
    for name, (_, what) in main.COMMANDS.items():
        assert f"  {name}" in text
        assert what in text
        for argv in ([name, "--help"], [name, "-h"], ["help", name]):
            assert main.main(argv) == 0
            assert f"Usage: onebaton {name}" in capsys.readouterr().out


def test_the_help_groups_the_commands_and_begins_with_the_upgrade(capsys):
    assert main.main(["--help"]) == 0
    text = capsys.readouterr().out
    groups = [block.splitlines() for block in text.split("\n\n")[2:-1]]
    names = [[line.split()[0] for line in group[1:]] for group in groups]
    assert [group[0] for group in groups] == [f"{task}:" for task in main.GROUPS]
    assert " ".join(names[0]) == "assess adopt bake rehearse doctor plan rollout finalize"
    assert [name for group in names for name in group] == [*main.COMMANDS]
    assert max(map(len, text.splitlines())) <= 80


def test_the_help_of_finalize_says_which_machines_stay(capsys):
    assert main.main(["help", "finalize"]) == 0
    text = " ".join(capsys.readouterr().out.split())
    assert "Adopted front-ends stay" in text
    assert "Podman hosts stay" in text


def test_version(capsys):
    for argv in (["version"], ["--version"]):
        assert main.main(argv) == 0
        assert capsys.readouterr().out.startswith("onebaton 0.")


def plan_view(*, steps: int) -> PlanView:
    row = PlanRow(1, "join-n4", "join n4", "it is next", "", 3, 4, 3)
    return PlanView("roll lab", "surge", "same schema", "6.10.0", "6.10.5", (row,) * steps)


@pytest.mark.parametrize(("steps", "status"), [(0, 0), (2, 3)])
def test_plan_says_by_its_status_whether_there_is_something_to_do(
    steps, status, monkeypatch, capsys
):
    monkeypatch.setattr(proposal, "make_plan", lambda *_: (plan_view(steps=steps), ""))
    assert main.main(["plan"]) == status
    assert "from 6.10.0 to 6.10.5" in capsys.readouterr().out


@pytest.mark.parametrize(
    "answer",
    [
        plan_view(steps=1),
        StatusView(0, "lab", True, "10.0.0.9/24", (), None, 1.5, (), ()),
        (Image("i", "d", "6", Schema("6", "6"), "p", "b", "r", "now", "1"),),
        ReportView("rolled", ()),
    ],
)
def test_json_stands_alone_on_standard_output(answer, command, capsys):
    def use_case(given):
        given.reporter.note("a note")
        given.reporter.progress("a wait")
        given.reporter.warn("a warning")
        return answer

    command(use_case, "json")
    assert main.main(["try", "--json"]) == 0
    out, err = capsys.readouterr()
    data = json.loads(out)
    assert data[0]["schema"] == {"shared": "6", "local": "6"} if isinstance(data, list) else data
    assert [line[10:] for line in err.splitlines()] == ["a note", "a wait", "warning: a warning"]


def test_options_reach_the_function(monkeypatch, command):
    seen = []

    def note(given):
        seen.append(given.options)

    command(note, "version")
    monkeypatch.delenv("ONEBATON_CONFIG", raising=False)
    monkeypatch.delenv("ONEBATON_VERSION", raising=False)
    main.main(["try"])
    main.main(["try", "-c", "x.yaml", "--version", "7.0.2", "--state", "s"])
    monkeypatch.setenv("ONEBATON_CONFIG", "y.yaml")
    monkeypatch.setenv("ONEBATON_VERSION", "6.10.0")
    main.main(["try"])
    assert [(str(o.config), o.version, o.state) for o in seen] == [
        ("cluster.yaml", None, None),
        ("x.yaml", "7.0.2", "s"),
        ("y.yaml", "6.10.0", None),
    ]
    assert main.main(["try", "--break-lock"]) == 2, "an option that the command does not take"


@pytest.mark.parametrize(("argv", "status"), [([], 2), (["--yes"], 0)])
def test_without_a_terminal_a_question_needs_yes(argv, status, command, capsys):
    done = []
    command(lambda context: context.confirm("destroy n1", "") or done.append("x"), "yes")
    assert main.main(["try", *argv]) == status
    assert done == (["x"] if status == 0 else [])
    err = capsys.readouterr().err
    assert ("this would destroy n1, and there is no terminal" in err) == (status == 2)
    assert ("--yes" in err) == (status == 2)


@pytest.mark.parametrize(
    ("argv", "kind", "hint"),
    [
        ([], RefusedError, ""),
        (["-c", "my zone.yaml", "--clone", "a"], RefusedError, "--config 'my zone.yaml' --clone a"),
        (["-c", "x.yaml"], ConfigError, ""),
    ],
)
def test_a_remedy_names_the_options_that_select_the_zone(argv, kind, hint, command, capsys):
    def body(_context):
        raise kind("it broke", resolution="Run `onebaton abort`.")

    command(body, "clone")
    main.main(["try", *argv])
    assert capsys.readouterr().err.partition("Commands for this zone need:")[2].strip() == hint


@pytest.mark.parametrize(("answer", "status"), [("y\n", 0), ("n\n", 130), ("", 130)])
def test_an_answer_counts(answer, status, monkeypatch, command, capsys):
    def use_case(context):
        context.reporter.note("12 records are lost")
        context.confirm("bring n1, n2 back", "")
        done.append("x")
        return ReportView("it is done", ())

    done = []
    monkeypatch.setattr(sys, "stdin", Terminal(answer))
    command(use_case, "json")
    assert main.main(["try", "--json"]) == status
    assert done == (["x"] if status == 0 else [])
    out, err = capsys.readouterr()
    # What is lost is said before the question, and never among the data.
    assert err.index("12 records are lost") < err.index("Bring n1, n2 back?")
    assert "?" not in out
    if status == 0:
        assert json.loads(out)["title"] == "it is done"
    else:
        assert "nothing was changed" in err


@pytest.mark.parametrize(("answer", "status"), [("lab\n", 0), ("y\n", 130), ("", 130)])
def test_the_name_has_to_be_typed_where_a_slip_must_not_do(answer, status, monkeypatch, command):
    done = []
    monkeypatch.setattr(sys, "stdin", Terminal(answer))
    command(lambda context: context.confirm("destroy zone lab", "lab") or done.append("x"))
    assert main.main(["try"]) == status
    assert done == (["x"] if status == 0 else [])


def test_the_command_to_go_on_with_takes_what_was_said():
    given = Options(
        Path("x.yaml"),
        cut="offline",
        accepted=("document_pool", "vm_import"),
        until="joined",
    )
    losses = "--accept-loss document_pool --accept-loss vm_import"
    for command, words in (
        ("plan", f" --cut offline {losses}"),
        ("rollout", f" --cut offline {losses} --until joined"),
        ("continue", f" --cut offline {losses} --until joined"),
        ("rehearse", f" {losses}"),
        ("replace n2", f" {losses}"),
        ("park n2", f" {losses}"),
        # A command that does not know the options is not given them.
        ("bake", ""),
        ("fsck", ""),
    ):
        assert given.command_line(command) == f"onebaton {command} --config x.yaml{words}"
    by_plan = replace(given, plan=Path("p.json"), version="7.0.2", clone="try", state="s")
    assert by_plan.command_line("rollout") == (
        "onebaton rollout --config x.yaml --clone try --plan p.json --state s --until joined"
    )
    assert by_plan.command_line("status") == "onebaton status --config x.yaml --clone try --state s"


def test_words_that_are_none_are_refused():
    assert main.main(["plan", "--cut", "clean"]) == 2
    assert main.main(["rollout", "--until", "lunch"]) == 2
    assert main.main(["park"]) == 2


def test_check_and_schema(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main.main(["init", "--repository", "/srv/packages"]) == 0
    assert main.main(["init"]) == 2
    path = Path("cluster.yaml")
    path.write_text(path.read_text().replace("192.0.2.", "10.0.0."))
    Path("secrets").mkdir()
    for name in ("id_ed25519", "id_ed25519.pub", "oneadmin"):
        Path("secrets", name).write_text("")
    capsys.readouterr()
    assert main.main(["config", "check"]) == 0
    assert "ok: zone lab of 3" in capsys.readouterr().out
    assert main.main(["config", "check", "--version", "x"]) == 78
    assert "--version: image.version" in capsys.readouterr().err
    assert main.main(["config", "schema"]) == 0
    assert json.loads(capsys.readouterr().out)["additionalProperties"] is False


@pytest.mark.parametrize(("ending", "status"), [("waiting", 3), ("stopped", 0), ("finished", 0)])
def test_a_rollout_says_by_its_status_whether_it_waits_for_somebody(ending, status, monkeypatch):
    seen = []
    report = ReportView("t", (), ending=ending)
    monkeypatch.setattr(
        rollout, "roll_out", lambda given, _show: seen.append(given.options) or report
    )
    losses = ["--accept-loss", "document_pool", "--accept-loss", "vm_import"]
    words = ["--config", "x.yaml", "--cut", "offline", *losses, "--until", "joined"]
    assert main.main(["rollout", *words]) == status
    (given,) = seen
    assert given.command_line("rollout") == f"onebaton rollout {' '.join(words)}"
