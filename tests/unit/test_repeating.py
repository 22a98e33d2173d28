"""A call that is repeated in the background."""

import threading

import pytest

from onebaton.core.concurrency.parallel import repeating


def test_it_is_repeated_until_it_declines():
    answers, has_declined = [True, False, True, True], threading.Event()

    def call() -> bool:
        if not (answer := answers.pop()):
            has_declined.set()
        return answer

    with repeating(call, pause_s=0):
        assert has_declined.wait(60)
    assert answers == [True]


def test_a_failing_block_does_not_wait_for_the_pause():
    with pytest.raises(KeyError), repeating(pytest.fail, pause_s=3600):
        raise KeyError
