"""The second server of a new zone fails right after it is listed, and the run itself recovers."""

from collections.abc import Callable

import pytest
from tests.e2e.conftest import OLD, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import wait_until
from tests.faults.faults import silence, stop_and_mask
from tests.faults.trial import OK, Trial

pytestmark = [pytest.mark.faults]


@pytest.mark.parametrize("fault", [stop_and_mask, silence])
def test_the_leader_is_restarted_alone(trial: Trial, fault: Callable[[Lab, str], None]):
    lab = trial.lab
    lab.onebaton("destroy", "--yes")
    with trial.command("bootstrap", "--version", OLD) as command:
        assert command.reached("started", f"join:{lab.name}-a2")
        before = lab.call(lab.vip, "one.template.allocate", 'NAME="before"')
        wait_until("its listing", lambda: len(lab.servers()) == 2, interval_s=0.02)
        with command.frozen():
            fault(lab, lab.addresses("a")[1])
        outcome = command.finish(timeout_s=600)
    assert outcome.status == OK, outcome.err
    assert "restore the quorum" in outcome.err
    wait_whole(lab)
    assert len(lab.servers()) == lab.size
    for endpoint in lab.servers().values():
        assert "before" in lab.call(endpoint, "one.template.info", before)
