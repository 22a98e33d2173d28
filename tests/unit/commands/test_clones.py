"""The words of ``onebaton clone`` and ``rehearse --in clone``, and what is made of them."""

import sys
from dataclasses import replace

import pytest
import typer

from onebaton import main
from onebaton.commands.clones import clone_app
from onebaton.core.model.node import ClonePhase
from onebaton.core.views import RehearsalView
from onebaton.output.report import tables
from onebaton.output.report.status import CloneRow, ClonesView, CloneView
from onebaton.usecases import clones, rehearse
from onebaton.usecases.cloning import RESERVED, CloneRequest

ROW = CloneRow(
    name="old",
    zone="cloud-old",
    of="cloud",
    subnet="10.0.1.0/28",
    size=1,
    version="6.10.5",
    made_at=0.0,
    expires_at=1.0,
    phase=ClonePhase.READY,
    source="cloud-a2",
    expired=True,
)
VIEW = CloneView(ROW, "http://10.0.1.2:2633/RPC2", "oneadmin", "password", "platform", ())


@pytest.fixture
def asked(monkeypatch) -> list[tuple[object, ...]]:
    seen: list[tuple[object, ...]] = []

    def note(module, name, answer):
        def use_case(options, *words, **more):
            seen.append((name, *words, *more.items()))
            return answer

        monkeypatch.setattr(module, name, use_case)

    note(clones, "create_clone", VIEW)
    note(clones, "remove_clone", None)
    note(clones, "list_clones", ClonesView((ROW, replace(ROW, name="new", expired=False))))
    note(rehearse, "rehearse_in_clone", RehearsalView("t", "roll", *["x"] * 5, 0, 0.0, "s", "n"))
    return seen


@pytest.mark.parametrize(
    ("words", "calls"),
    [
        (["clone", "try"], [("create_clone", CloneRequest("try", is_for_people=True))]),
        (["clone", "create", "try"], [("create_clone", CloneRequest("try", is_for_people=True))]),
        (
            ["clone", "try", "--size", "3", "--ttl", "2h", "--from", "s3://b/k"],
            [("create_clone", CloneRequest("try", 3, "2h", "s3://b/k", is_for_people=True))],
        ),
        (["clone", "destroy", "try", "--yes"], [("remove_clone", "try")]),
        (
            ["clone", "destroy", "--expired"],
            [("list_clones",), ("remove_clone", "old")],
        ),
        (["rehearse", "--in", "clone"], [("rehearse_in_clone", None, ("keep", False))]),
        (["rehearse", "--in", "clone", "try"], [("rehearse_in_clone", "try", ("keep", False))]),
    ],
)
def test_words_become_one_call(asked, words, calls, capsys):
    assert main.main(words) == 0, capsys.readouterr().err
    assert asked == calls


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["clone", "Try"], "starting with a letter"),
        (["clone", "create", "list"], "no clone can be called list"),
        (["clone", "try", "--size", "2"], "1, 3, 5, 7 or 9"),
        (["clone", "try", "--ttl", "soon"], "--ttl: must be a number of minutes"),
        (["clone", "destroy"], "either the name of a clone or --expired"),
        (["clone", "destroy", "try", "--expired"], "either the name of a clone or --expired"),
        (["clone", "destroy", "try"], "no terminal to ask on"),
        (["rehearse", "try"], "can only be named with --in clone"),
    ],
)
def test_words_that_mean_nothing_are_told_of_before_anything_is_done(asked, words, message, capsys):
    assert main.main(words) == 2
    assert message in capsys.readouterr().err
    assert asked == []


def test_what_is_shown_says_what_it_is(asked, capsys):
    tables.print_tables(ClonesView((ROW,)), sys.stdout)
    shown = capsys.readouterr().out
    assert "old" in shown
    assert "expired" in shown
    main.main(["clone", "old"])
    shown = capsys.readouterr().out
    assert "clone old of the zone cloud: expired" in shown
    assert "oneadmin at http://10.0.1.2:2633/RPC2, password in password" in shown


def test_no_clone_can_have_the_name_of_a_subcommand():
    assert {*RESERVED} == typer.main.get_command(clone_app).commands.keys()
