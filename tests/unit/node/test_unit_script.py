"""``node/service/unit.sh`` against a systemd that notices the end of a unit only at a reload."""

import pytest

from onebaton import process, shell

#: No process is signalled. The unit has ended after $needed reloads.
LATE_SYSTEMD = """
reloads=0
oned_processes() { :; }
sleep() { :; }
systemctl() {
  case $1 in
    daemon-reload) reloads=$((reloads + 1));;
    show) if [ $reloads -lt "$needed" ]; then echo deactivating; else echo failed; fi;;
  esac
}
"""


@pytest.mark.parametrize("function", ["kill_processes", "clean_up_later"])
@pytest.mark.parametrize("needed", [0, 1, 3])
def test_systemd_is_reloaded_until_it_sees_the_end(function: str, needed: int):
    functions = shell.script("node/service/unit.sh")
    script = f"{functions}needed={needed}{LATE_SYSTEMD}{function}; echo $reloads"
    done = process.run(["bash", "-euo", "pipefail", "-c", script], timeout_s=60)
    assert int(done.stdout) == needed


FAILED = "[Z0][DrM][E]: Unable to start driver 'kvm': Driver initialization time out\n"
BEGUN = "[Z0][ONE][I]: Starting OpenNebula 7.4.0\n"


@pytest.mark.parametrize(
    ("log", "found"), [(BEGUN + FAILED + "a vote\n" * 500, FAILED), (FAILED + BEGUN, "")]
)
def test_the_failure_of_a_driver_counts_in_the_current_start_only(tmp_path, log: str, found: str):
    (tmp_path / "oned.log").write_text(log)
    functions = shell.script("node/service/unit.sh").replace("/var/log/one", str(tmp_path))
    script = f"{functions}start_mark={tmp_path}/none; driver_failure"
    assert process.run(["bash", "-euo", "pipefail", "-c", script], timeout_s=60).stdout == found
