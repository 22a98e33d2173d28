import os
from pathlib import Path

import pytest

from onebaton.core import process, shell


@pytest.mark.parametrize("program", ["needs-restarting", "dnf"])
@pytest.mark.parametrize(
    ("answer", "is_due"),
    [
        ("echo Reboot is required; exit 1", "yes"),
        ("echo Reboot should not be necessary.", "no"),
        ("echo No such command: needs-restarting >&2; exit 1", "no"),
    ],
)
def test_a_pending_reboot_of_rhel(tmp_path: Path, program, answer, is_due):
    (tmp_path / program).write_text(f"#!/bin/sh\n{answer}\n")
    (tmp_path / program).chmod(0o755)
    script = shell.script("maintenance/hypervisors/examine.sh", drivers=tmp_path).replace(
        "/run/", "/none/"
    )
    done = process.run(["sh", "-c", script], env={"PATH": f"{tmp_path}:{os.defpath}"}, timeout_s=30)
    assert done.stdout.split("|")[4] == is_due
