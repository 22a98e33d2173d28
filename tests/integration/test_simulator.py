"""The simulated datastore driver of clones and sandboxes, in real Ruby."""

import base64
import subprocess

import pytest

from onebaton.core import shell

pytestmark = pytest.mark.integration

UNMEASURED = base64.b64encode(b"<TOTAL_MB>0</TOTAL_MB>").decode()


@pytest.mark.parametrize(
    ("arguments", "answered"),
    [((), {"INIT", "MONITOR", "STAT"}), (("--sandbox",), {"INIT", "STAT"})],
)
def test_only_a_clone_monitors_its_datastores(tmp_path, arguments, answered):
    driver = tmp_path / "one_datastore"
    driver.write_text(shell.text_of("machines/node_files/simulator.rb"))
    requests = f"INIT\nMONITOR - 2 {UNMEASURED}\nSTAT - 3 {UNMEASURED}"
    # The driver ends with its input, and answers after half a second.
    script = '{ echo "$1"; sleep 3; } | ruby "${@:2}"'
    done = subprocess.run(
        ["bash", "-c", script, "-", requests, driver, *arguments],
        capture_output=True,
        text=True,
        timeout=30,
        check=True,
    )
    assert {line.split()[0] for line in done.stdout.splitlines()} == answered
