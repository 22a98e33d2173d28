"""The shell functions that read ``oned.conf`` and the secrets on a machine."""

import subprocess
from pathlib import Path

import pytest

from onebaton.core import shell
from onebaton.machines.node import oned_conf

ARGUMENTS = "leader eth0 10.0.0.100/24"


def bash(script: str) -> str:
    argv = ["bash", "-euo", "pipefail", "-c", script]
    return subprocess.run(argv, capture_output=True, text=True, check=True, timeout=30).stdout


def section(directory: Path, text: str, names: str) -> dict[str, str]:
    (directory / "conf").write_text(text)
    printed = bash(
        f"{shell.script('machines/node/inspection/read_conf.sh')}section {directory}/conf '{names}'"
    )
    return oned_conf.settings(printed, file="oned.conf")


@pytest.mark.parametrize(
    "between",
    [
        "\n#   for example: role nic address [more pairs]\n",
        '\n#   ARGUMENTS = "leader interface ip_cidr [interface ip_cidr ...]"\n',
        ' # a "quoted ]" and [ an open one\n',
        '#]"\n',
        '\n NOTE = "a ] and a # and a \\" in quotes",\n',
        '\n NOTE = "two lines:\n# ]\nPORT = 1",\n',
        "\r\n\t",
    ],
)
def test_brackets_in_comments_and_in_quotes_do_not_end_a_statement(tmp_path, between):
    text = (
        f'raft_leader_hook = [ COMMAND = "x",{between}ARGUMENTS = "{ARGUMENTS}" ]\nOTHER = [\n]\n'
    )
    found = section(tmp_path, text, "RAFT_LEADER_HOOK|PORT")
    assert found["RAFT_LEADER_HOOK/ARGUMENTS"] == ARGUMENTS
    assert "PORT" not in found


def test_a_password_stays_on_the_machine(tmp_path):
    found = section(tmp_path, 'DB = [ PASSWD = "a#]\\"b", USER = one ] # made up\n', "DB")
    assert found == {"DB/PASSWD": "", "DB/USER": "one"}


def test_only_the_secrets_that_opennebula_reads_are_compared(tmp_path):
    script = shell.script("machines/node/inspection/secret_digest.sh").replace(
        "/var/lib/one/.one", str(tmp_path)
    )

    def digest_with(name: str) -> str:
        (tmp_path / name).write_text(name)
        return bash(f"{script}\nsecret_digest")

    first = digest_with("one_auth")
    for name in ("one_auth.4101.2025-03-01@09:15:02~", "one_auth.bak", "fireedge_key", ".swap"):
        assert digest_with(name) == first
    assert len({first, digest_with("onegate_auth"), digest_with("one_key")}) == 3
