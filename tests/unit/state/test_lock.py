"""The lock: one run at a time, and only a provably dead owner is passed over."""

import json
import os
import socket
import subprocess
import sys
from unittest.mock import Mock

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.reporter import ListReporter

from onebaton.core.errors import LockedError, UnavailableError, UnreadableError
from onebaton.core.model.node import SshTarget
from onebaton.core.state import lock
from onebaton.core.state.store import DirectoryStore
from onebaton.core.state.zone_lock import ZoneLock


def hold(store, *, break_lock=False, reporter=None, at=lock.YOUNG_S):
    clock = VirtualClock(at if break_lock else 0.0)
    return lock.held(
        store, clock, reporter or ListReporter(), "onebaton rollout", break_lock=break_lock
    )


def leave_behind(store, **changes):
    """A lock as another process would have left it."""
    with hold(store):
        owner = json.loads(store.read(lock.KEY))
    store.write(lock.KEY, json.dumps(owner | changes).encode())


def test_the_lock_is_free_again_after_the_block(tmp_path):
    store = DirectoryStore(tmp_path)
    with hold(store):
        assert store.read(lock.KEY) is not None
    assert store.read(lock.KEY) is None
    with hold(store):
        pass


def test_the_lock_is_free_again_after_an_error(tmp_path):
    store = DirectoryStore(tmp_path)
    with pytest.raises(ZeroDivisionError), hold(store):
        _ = 1 / 0
    assert store.read(lock.KEY) is None


def test_a_store_that_rejects_every_write_is_not_tried_for_ever():
    store = Mock(**{"create.side_effect": [False] * 100, "read.return_value": None})
    with pytest.raises(UnavailableError, match="cannot be taken"), hold(store):
        pass


def test_a_machine_whose_lock_keeps_changing_is_not_tried_for_ever(tmp_path):
    files, reporter = Mock(), ListReporter()
    files.read.return_value = ""
    files.replace.side_effect = [json.dumps({"ended": [str(n)]}) for n in range(100)]
    with hold(DirectoryStore(tmp_path)) as in_state:
        hosts = [SshTarget("n1", "127.0.0.1")]
        zone = ZoneLock(in_state, files, lambda: hosts, VirtualClock(), reporter, patience_s=1)
        with zone.held():
            assert files.replace.call_count == lock.ATTEMPTS
    assert "n1 was not locked" in reporter.warnings[0]


def test_the_first_error_is_reported_where_the_lock_cannot_be_removed(tmp_path):
    class ReadOnly(DirectoryStore):
        def delete(self, key):
            raise UnavailableError(f"cannot remove {key}")

    with pytest.raises(ZeroDivisionError), hold(ReadOnly(tmp_path)):
        _ = 1 / 0
    with pytest.raises(UnavailableError, match=lock.KEY), hold(ReadOnly(tmp_path / "other")):
        pass


def test_a_running_owner_is_respected_and_named(tmp_path):
    store = DirectoryStore(tmp_path)
    with hold(store), pytest.raises(LockedError) as refused, hold(store):
        pass
    assert "onebaton rollout" in refused.value.details[0]
    assert "--break-lock" in (refused.value.resolution or "")


def test_a_process_of_this_host_that_is_gone_loses_the_lock(tmp_path):
    store = DirectoryStore(tmp_path)
    leave_behind(store, pid=2**22 + 1)
    reporter = ListReporter()
    with hold(store, reporter=reporter):
        pass
    assert "took over" in reporter.warnings[0]


HOLD = """
import sys, time
from pathlib import Path
from onebaton.core.state.store import DirectoryStore
from onebaton.core.state import lock
from onebaton.context.local import SystemClock
with lock.held(DirectoryStore(Path(sys.argv[1])), SystemClock(), None, "onebaton rollout"):
    print("held", flush=True)
    time.sleep(60)
"""


def test_a_killed_owner_that_nobody_reaped_loses_the_lock(tmp_path):
    """As under a process 1 that never looks after its children."""
    store = DirectoryStore(tmp_path)
    argv = [sys.executable, "-c", HOLD, str(tmp_path)]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout.readline() == "held\n"
        with pytest.raises(LockedError), hold(store):
            pass
        owner.kill()
        # Ended, and left as it is: a zombie until this block is left.
        os.waitid(os.P_PID, owner.pid, os.WEXITED | os.WNOWAIT)
        with hold(store):
            pass


def test_a_later_process_with_the_same_id_is_not_the_owner(tmp_path):
    store = DirectoryStore(tmp_path)
    with hold(store):
        boot = json.loads(store.read(lock.KEY))["born"].partition(":")[0]
    leave_behind(store, born=f"{boot}:1")
    with hold(store):
        pass


def test_a_machine_that_was_rebooted_has_none_of_its_processes(tmp_path, monkeypatch):
    monkeypatch.setattr(lock, "machine_digest", lambda: "this one")
    store = DirectoryStore(tmp_path)
    leave_behind(store, born="another-boot:1")
    with hold(store):
        pass


@pytest.mark.parametrize("machine", ["this one", ""])
@pytest.mark.parametrize(
    "other",
    [
        # Started at another time, as every other machine was.
        {"machine": "another one", "born": "another-boot:1"},
        {"machine": "", "born": "another-boot:1"},
        # A container beside ours: the same kernel, and process ids of its own.
        {"namespace": "pid:[1]", "pid": 2**22 + 1},
    ],
)
def test_another_machine_of_the_same_name_may_have_a_running_owner(
    tmp_path, monkeypatch, machine, other
):
    monkeypatch.setattr(lock, "machine_digest", lambda: machine)
    store = DirectoryStore(tmp_path)
    leave_behind(store, **other)
    with pytest.raises(LockedError), hold(store):
        pass
    with hold(store, break_lock=True):
        pass


def test_another_hosts_lock_is_broken_only_on_request(tmp_path):
    store = DirectoryStore(tmp_path)
    leave_behind(store, host=f"not-{socket.gethostname()}")
    with pytest.raises(LockedError), hold(store):
        pass
    with hold(store, break_lock=True):
        pass
    assert store.read(lock.KEY) is None


def test_who_holds_it_is_reported_and_whether_that_can_be_seen_from_here(tmp_path):
    store = DirectoryStore(tmp_path)
    assert lock.holder(store) is None
    with hold(store):
        assert lock.holder(store).is_here
    leave_behind(store, pid=2**22 + 1)
    assert lock.holder(store) is None
    leave_behind(store, host="runner-7")
    assert not lock.holder(store).is_here
    assert "on runner-7" in str(lock.holder(store))


def test_an_unreadable_lock_is_not_skipped(tmp_path):
    store = DirectoryStore(tmp_path)
    store.write(lock.KEY, b"{")
    with pytest.raises(UnreadableError), hold(store):
        pass


def test_a_run_whose_lock_was_broken_learns_of_it(tmp_path):
    store = DirectoryStore(tmp_path)
    with hold(store) as mine:
        mine.require()
        with hold(store, break_lock=True), pytest.raises(LockedError, match="another run broke"):
            mine.require()
        with pytest.raises(LockedError):
            mine.require()


def test_of_two_who_break_the_lock_of_a_dead_run_the_second_is_refused(tmp_path):
    store = DirectoryStore(tmp_path)
    leave_behind(store, host="runner-7")
    with hold(store, break_lock=True) as first:
        second = hold(store, break_lock=True, at=1.5 * lock.YOUNG_S)
        with pytest.raises(LockedError) as refused, second:
            pass
        assert "cannot be broken in its first" in (refused.value.resolution or "")
        first.require()


def test_the_lock_of_a_clone_being_created_may_be_broken_while_it_lives(tmp_path):
    store = DirectoryStore(tmp_path)
    leave_behind(store, host="runner-7", command="onebaton clone create drill --config c.yaml")
    with pytest.raises(LockedError) as refused, hold(store):
        pass
    assert "only reads this zone" in (refused.value.resolution or "")


def test_the_end_of_a_broken_run_leaves_the_other_runs_lock(tmp_path):
    store = DirectoryStore(tmp_path)
    with hold(store):
        other = hold(store, break_lock=True)
        theirs = other.__enter__()
    theirs.require()
    other.__exit__(None, None, None)
    assert store.read(lock.KEY) is None
