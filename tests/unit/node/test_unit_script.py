"""``node/service/unit.sh`` against a systemd that notices the end of a unit only at a reload."""

import pytest

from onebaton.core import process, shell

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
    functions = shell.script("machines/node/service/unit.sh")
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
    functions = shell.script("machines/node/service/unit.sh").replace("/var/log/one", str(tmp_path))
    script = f"{functions}start_mark={tmp_path}/none; driver_failure"
    assert process.run(["bash", "-euo", "pipefail", "-c", script], timeout_s=60).stdout == found


#: ``systemctl stop`` logs $logged_line, and ends after the kill or after $polls.
SLOW_STOP = """
timeout() {
  echo "$logged_line" >> oned.log
  for _ in $(seq $polls); do [ ! -e killed ] || return 0; sleep 0.1; done
}
oned_processes() { echo /proc/0; }
oned_runs() { false; }
kill_oned() { touch killed; }
for name in drop_vips stop_leader_services drop_lock require_gone; do eval "$name() { :; }"; done
"""


@pytest.mark.parametrize(("line", "polls"), [("All modules finalized", 300), ("Stopping", 10)])
def test_oned_is_killed_early_only_after_the_last_line_of_this_stop(tmp_path, line: str, polls):
    (tmp_path / "oned.log").write_text("All modules finalized\n")
    whole = shell.script("machines/node/service/stop.sh", vips="127.0.0.2", sigterm_s=60)
    stop = whole.partition(shell.text_of("machines/node/service/unit.sh"))[2].replace(
        "/var/log/one/", ""
    )
    values = f"waiting=none unit=none sigterm_s=60 polls={polls} logged_line='{line}'"
    script = values + SLOW_STOP + stop
    process.run(["bash", "-euo", "pipefail", "-c", script], cwd=tmp_path, timeout_s=60)
    assert (tmp_path / "killed").exists() == (line != "Stopping")
