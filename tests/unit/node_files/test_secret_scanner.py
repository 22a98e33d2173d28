"""What counts as a secret, and which ones a server has. All values here are made up."""

import socket

import pytest

from onebaton.core import process, shell
from onebaton.core.model.secret import Secret
from onebaton.machines.definition.difference import describe_difference
from onebaton.machines.definition.records import Definition
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.machines.node_files.secrets import parse_passwords

SCANNER = SecretScanner(lambda: map(Secret, ["it's$ours", "oneadmin", "1"]))


@pytest.mark.parametrize(
    "text",
    [
        *("run it's$ours", r'run "it' + r"'s\$ours", r"run 'it'\''s$ours'", "?x=it%27s%24ours"),
        "a=${secret:ldap} password=hunter2",
        'one = OneServer(\n    url,\n    "billing:hunter2",\n)',
        'run(["ipmitool",\n  "-P", "hunter2"])',
        'requests.get(url, auth=("me", "hunter2"))',
        *("curl -su me:hunter2", 'curl --user "$ME:hunter2"', "smbclient -U me%hunter2"),
        *("ldapsearch -x -w hunter2", "fence_ipmilan -l me -p hunter2"),
        "send ghp_" + "a1B2" * 9,
        "post xoxb-" + "1234-5678-abcdef",
        'X="9f86d081884c7d659a2feaa0c55ad015"',
    ],
)
def test_a_secret_is_found_without_a_connection(monkeypatch, text):
    SCANNER.may_hold_secret("this imports the detectors")
    monkeypatch.delattr(socket, "socket")
    assert SCANNER.may_hold_secret(text)


@pytest.mark.parametrize(
    "text",
    [
        *(":password: ${secret:ldap}", 'MAC_PREFIX = "02:4e"', "mkdir -p /srv/1"),
        *("chown oneadmin:oneadmin /srv", "sudo -u oneadmin onevm list", "date -u +%F"),
        "['-u', GetoptLong::NO_ARGUMENT]",
        'client = OpenNebula::Client.new(nil, "http://localhost:2633/RPC2")',
    ],
)
def test_an_ordinary_line_is_none(text):
    assert not SCANNER.may_hold_secret(text)


def test_a_plan_hides_the_value_of_a_setting_too():
    wanted = Definition(("platform.settings.api_token: hunter2",), {})
    (line,) = describe_difference(Definition((), {}), wanted, SCANNER)
    assert ("api_token" in line, "hunter2" in line) == (True, False)


def test_a_servers_logins_keys_and_database_password_are_read(tmp_path):
    (tmp_path / "one_auth").write_text("oneadmin:a:b")
    (tmp_path / "one_key").write_text("key\n")
    (tmp_path / "oned.conf").write_text('DB = [ passwd = "c\\"#d", PORT = 0 ]\n# PASSWD = old,\n')
    script = shell.script("machines/node_files/read_passwords.sh")
    script = script.replace("/var/lib/one/.one/", "").replace("/etc/one/", "")
    done = process.run(["bash", "-euo", "pipefail", "-c", script], cwd=tmp_path, timeout_s=60)
    found = {secret.reveal() for secret in parse_passwords(done.stdout)}
    assert found == {"oneadmin:a:b", "a:b", "key", 'c"#d', "old"}
