"""It does not matter how a person became root, or how their command ends."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.e2e.lab import ROOT
from tests.e2e.running import run, wait_until

from onebaton.core import process
from onebaton.core.errors import UnavailableError
from onebaton.machines.node.access.ssh import _PRELUDE


def run_main(body: str, **environment: str) -> str:
    """Run the installed entry point, with this in place of a command."""
    program = f"import os; from onebaton import main; main.main = lambda _: {body}; main.run()"
    outcome = run([sys.executable, "-c", program], env=os.environ | environment)
    assert outcome.status == 0, outcome.err
    return outcome.out.strip()


def test_after_plain_su_the_tools_of_root_are_found():
    path = run_main("print(os.environ['PATH'])", PATH="/opt/own:/usr/bin:/sbin")
    assert path == "/opt/own:/usr/bin:/sbin:/usr/local/sbin:/usr/sbin"


def test_a_locale_without_arrows_still_gets_the_result():
    assert run_main("print('6 \\u2192 7')", PYTHONIOENCODING="latin-1") == r"6 \u2192 7"


def test_a_missing_program_names_the_path_of_sudo(monkeypatch):
    monkeypatch.setenv("SUDO_USER", "ada")
    monkeypatch.setenv("PATH", "/secure")
    with pytest.raises(UnavailableError) as raised:
        process.require_program("tofu", package="OpenTofu")
    assert raised.value.details == ("sudo does not keep your PATH; it is /secure",)


def test_a_remote_script_does_not_inherit_the_umask_or_the_home_of_its_login():
    script = f"umask 077; HOME=/home/deploy; {_PRELUDE}; umask; echo ~"
    assert process.run(["bash", "-c", script], timeout_s=60).stdout.split() == ["0022", "/root"]


def test_sshd_and_cron_do_not_need_to_set_the_login_uid(tmp_path: Path):
    rules = "session    required     pam_loginuid.so\nsession    required     pam_limits.so\n"
    (tmp_path / "cron").write_text(rules)
    file = ROOT / "packer/platforms/podman/provision/83-logins.sh"
    script = file.read_text().replace("/etc/pam.d", str(tmp_path))
    process.run(["sh", "-c", script], timeout_s=60)
    assert (tmp_path / "cron").read_text() == rules.replace("required", "optional", 1)


def test_a_clean_up_runs_at_the_end_of_its_block(tmp_path: Path):
    (secret := tmp_path / "secret").touch()
    with process.cleaning_up(["rm", str(secret)], timeout_s=60):
        assert secret.exists()
    assert not secret.exists()


def test_a_clean_up_runs_when_the_process_group_is_killed(tmp_path: Path):
    (secret := tmp_path / "secret").touch()
    program = f"""import os, signal; from onebaton.core import process
with process.cleaning_up(["rm", {str(secret)!r}], timeout_s=60): os.killpg(0, signal.SIGKILL)"""
    killed = subprocess.run([sys.executable, "-c", program], start_new_session=True, check=False)
    assert killed.returncode == -9
    wait_until("the removal", lambda: not secret.exists(), timeout_s=60)
