"""How a trial brings a VM to its boot."""

from types import SimpleNamespace
from xml.etree.ElementTree import fromstring

import pytest

from onebaton.upgrade.trials.machines import boot
from onebaton.upgrade.trials.model import TrialError

POWEROFF, RUNNING = (8, 0), (3, 3)


def cloud_that_shows(*seen: tuple[tuple[int, int], int], accepted: int):
    """Each read has the next state and history record. Only the first actions are accepted."""
    reads, calls = iter(seen), []

    def read(*_):
        (state, lcm_state), sequence = next(reads)
        history = f"<HISTORY_RECORDS><HISTORY><SEQ>{sequence}</SEQ></HISTORY></HISTORY_RECORDS>"
        return fromstring(
            f"<VM><STATE>{state}</STATE><LCM_STATE>{lcm_state}</LCM_STATE>{history}</VM>"
        )

    def call(*arguments, **_):
        calls.append(arguments)
        if len(calls) > accepted:
            raise TrialError("This action is not available")

    return SimpleNamespace(read=read, call=call, read_file=lambda _: "<domain/>", deadline_factor=1)


def test_a_history_record_that_is_seen_before_its_state_is_no_failure():
    cloud = cloud_that_shows((POWEROFF, 0), (POWEROFF, 1), (RUNNING, 1), accepted=1)
    assert boot(cloud, 4, "ann")[1].find("domain") is not None


def test_a_refusal_of_the_first_action_is_one():
    with pytest.raises(TrialError, match="not available"):
        boot(cloud_that_shows((POWEROFF, 0), accepted=0), 4, "ann")
