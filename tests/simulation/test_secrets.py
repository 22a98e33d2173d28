"""No secret in a hook reaches the repository or a plan. All values here are made up."""

import base64

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import running_zone
from tests.fakes.simulated.upkeep import SERVER_PASSWORD, NoSecretFiles

from onebaton.context.context import Context
from onebaton.core.errors import UnavailableError
from onebaton.machines.node.files import File
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.overlay.fetch import ServerFiles
from onebaton.upgrade.adoption.update import Update

HOOKS = "var/lib/one/remotes/hooks"
ENCODED = base64.b64encode(SERVER_PASSWORD.encode()).decode()
VALUES = ("hunter2", "quince-jam", SERVER_PASSWORD, ENCODED, "Q7EXAMPLE")
LINES = {
    "pyone": 'one = pyone.OneServer(url, session="oneadmin:hunter2")',
    "ruby": 'client = Client.new("billing:hunter2")',
    "curl": "curl -s -u admin:hunter2 https://dns.example.org",
    "ipmi": "ipmitool -H $1 -U root \\\n  -P hunter2 chassis power off",
    "sshpass": "X=hunter2\nsshpass -p $X ssh switch",
    "configured": "notify quince-jam",
    "servers": f"notify {SERVER_PASSWORD}",
    "encoded": f"notify {ENCODED}",
    "scanned": "upload AKIA" + "ABCDEFGQ7EXAMPLE",
    "harmless": "logger billed",
}
SCRIPTS = {f"{HOOKS}/{name}": f"#!/bin/sh\n{line}\n" for name, line in LINES.items()}


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    assert made.run("rollout") == 0, made.err
    (made.folder / "opennebula" / HOOKS).mkdir(parents=True)
    (made.folder / "ldap").write_text("quince-jam\n")
    made.edit("ssh:", "configuration: {secrets: {ldap: {file: ldap}}}\nssh:")
    return made


def fetch(zone: Commands, monkeypatch) -> list[str]:
    files = {name: File(text.encode(), 0o755) for name, text in SCRIPTS.items()}
    servers = [ServerFiles("z-b1", Edited(files, {}, {}))]
    monkeypatch.setattr("onebaton.usecases.shared.target.overlay.read_servers", lambda *_: servers)
    nothing = Update("", 0, ())
    monkeypatch.setattr("onebaton.usecases.adopt.update_section", lambda *_, **__: nothing)
    monkeypatch.setattr(Context, "ssh", None)
    assert zone.run("inventory", "--fetch") == 0, zone.err
    assert [value for value in VALUES if value in zone.out + zone.err] == []
    return [path.name for path in (zone.folder / "opennebula" / HOOKS).iterdir()]


def test_only_a_harmless_hook_is_fetched_and_it_is_to_be_reviewed(zone, monkeypatch):
    assert fetch(zone, monkeypatch) == ["harmless"]
    assert (zone.err.count("not fetched"), "review" in zone.err) == (len(LINES) - 1, True)


def test_nothing_is_fetched_while_the_zones_secrets_are_unknown(zone, monkeypatch):
    def fail(*_arguments):
        raise UnavailableError("no connection")

    monkeypatch.setattr(NoSecretFiles, "read_passwords", fail)
    assert fetch(zone, monkeypatch) == []


def test_a_password_that_was_fetched_earlier_is_reported(zone, monkeypatch):
    (zone.folder / "opennebula" / HOOKS / "earlier").write_text(LINES["servers"])
    fetch(zone, monkeypatch)
    assert "earlier holds a secret" in " ".join(zone.err.split())


def test_no_form_of_a_plan_shows_a_secret(zone):
    for name, text in SCRIPTS.items():
        (zone.folder / "opennebula" / name).write_text(text)
    plan, comment = zone.folder / "plan.json", zone.folder / "comment.md"
    assert zone.run("plan", "--out", str(plan), "--markdown", str(comment)) == 3, zone.err
    shown = zone.out + zone.err + plan.read_text() + comment.read_text()
    assert [value for value in VALUES if value in shown] == []
    assert LINES["harmless"] in shown
