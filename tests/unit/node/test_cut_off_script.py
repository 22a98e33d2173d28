"""``cut_off.sh`` and ``tell.sh`` with a spooler's FIFOs. No unit, process or rule is touched."""

from pathlib import Path

import pytest

from onebaton.core import process, shell
from onebaton.machines.node.access.script_errors import read_error

#: In place of ``unit.sh`` and of the programs.
MACHINE = """
for name in nft ss systemctl; do eval "$name() { :; }"; done
oned_processes() { echo /proc/0; }
iptables() { false; }
retired() { false; }
mask_unit() { sleep 0.2; touch masked; }
unmask_unit() { rm masked; }
end() { touch killed; }
"""
#: It answers $answered commands. Then it ends, or hangs with its FIFOs in place.
SPOOLER = """
mkdir onebaton-drivers-a
mkfifo onebaton-drivers-a/{commands,answers}
exec 5<> onebaton-drivers-a/commands 6<> onebaton-drivers-a/answers
{
  for _ in $(seq "$answered"); do read -r -t 30 -u 5 word; echo "$word" >&6; done
  [ "$then" = hangs ] || rm -r onebaton-drivers-a
} &>/dev/null &
"""


def run(directory: Path, script: str, spooler: str = "") -> process.Completed:
    machine = shell.text_of("machines/node/access/errors.sh") + MACHINE
    script = script.replace(shell.text_of("machines/node/service/unit.sh"), machine)
    assert "kill -KILL" not in script
    script = script.replace("/run/", "./").replace("$((5 * ", "$((2 * ")
    words = ["bash", "-euo", "pipefail", "-c", (spooler and spooler + SPOOLER) + script]
    return process.run(words, cwd=directory, timeout_s=60, check=False)


def cut_off(*, changes_leader: str = "yes") -> str:
    known = {"vips": "127.0.0.2", "port": 1, "grpc_port": 2, "servers": "", "ending": "end"}
    known |= {"looks": 0, "drain_polls": 0, "pause_s": 0, "changes_leader": changes_leader}
    return shell.script("machines/node/service/cut_off.sh", known, services_drain_s=0)


@pytest.fixture
def kept(tmp_path) -> Path:
    (tmp_path / "onebaton-spooler-expected").touch()
    return tmp_path


@pytest.mark.parametrize("spooler", ["", "answered=0 then=hangs", "answered=1 then=ends"])
def test_a_leader_is_left_as_it_was_if_its_spooler_is_gone_or_silent(kept, spooler):
    assert read_error(run(kept, cut_off(), spooler)).id == "spooler-gone"
    assert {path.name for path in kept.iterdir()} <= {"onebaton-drivers-a"}


@pytest.mark.parametrize("spooler", ["answered=2 then=ends", "answered=1 then=hangs"])
def test_a_leader_is_killed_while_a_committed_spooler_holds_its_drivers(kept, spooler):
    assert (run(kept, cut_off(), spooler).status, (kept / "killed").exists()) == (0, True)


def test_a_dead_runs_spooler_does_not_keep_a_server_from_being_fenced(kept):
    assert run(kept, cut_off(changes_leader="no")).status == 0


@pytest.mark.parametrize("command", ["check", "hold"])
def test_a_command_needs_a_spooler(kept, command):
    script = shell.script("upgrade/operations/handover/tell.sh", command=command)
    assert read_error(run(kept, script)).id == "spooler-gone"
    assert run(kept, script, "answered=1 then=ends").status == 0


def test_no_spooler_is_expected_after_a_cancellation(kept):
    assert (
        run(kept, shell.script("upgrade/operations/handover/tell.sh", command="cancel")).status == 0
    )
    assert run(kept, cut_off()).status == 0
