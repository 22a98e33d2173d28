"""Servers whose start outlasts Raft's warm-up, as real ones do on a busy machine.

One zone, whose tests build on each other: it is bootstrapped, rolled, and cut over twice.
"""

import contextlib
import signal
from collections.abc import Iterator

import pytest
from tests.e2e.conftest import NEW, NEXT_SCHEMA, OLD, lab_of, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.running import wait_until
from tests.e2e.traffic import DOCUMENT, SERVICE_TYPE, Traffic
from tests.faults.trial import Trial

pytestmark = [pytest.mark.faults]

START_DELAY_S = 30


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with lab_of(
        "faults-slow",
        "fls",
        "10.201.16",
        version=NEW,
        bakes=(OLD, NEW, NEXT_SCHEMA),
        start_delay_s=START_DELAY_S,
    ) as lab:
        lab.onebaton("bootstrap", "--version", OLD)
        wait_whole(lab)
        # Only what was there is rehearsed.
        lab.call(lab.vip, "one.document.allocate", DOCUMENT.format("before"), SERVICE_TYPE)
        yield lab


@contextlib.contextmanager
def writes(lab: Lab) -> Iterator[Traffic]:
    traffic = lab.traffic(
        document_type=SERVICE_TYPE, vip_writes_hz=10.0, member_writes_hz=1.0, reads_hz=2.0
    )
    traffic.start()
    try:
        yield traffic
    finally:
        traffic.stop()


def term_of(lab: Lab) -> int:
    return lab.raft(lab.vips[0])["TERM"]


def test_a_roll_has_one_election(lab: Lab):
    before = term_of(lab)
    with writes(lab) as traffic:
        lab.onebaton("rollout")
    wait_whole(lab)
    assert term_of(lab) == before + 1
    assert lab.problems(traffic, generation="b", version=NEW) == []


def test_a_parked_server_comes_back_without_an_election(lab: Lab):
    before, name = term_of(lab), f"{lab.name}-b3"
    with writes(lab) as traffic:
        lab.onebaton("park", name)
        lab.onebaton("unpark", name)
    assert term_of(lab) == before
    lab.require_none_lost(lab.addresses("b"), traffic)


def test_after_a_cut_no_server_is_started_and_none_forces_an_election(lab: Lab):
    new = lab.addresses("a")
    lab.onebaton("rehearse", "--version", NEXT_SCHEMA)
    with writes(lab) as traffic:
        with Trial(lab).command("rollout", "--version", NEXT_SCHEMA) as command:
            with command.frozen_at("done", "cut-over:"):
                first_term = term_of(lab)
                started = [lab.started_at(address) for address in new]
            outcome = command.finish()
        assert outcome.status == 0, outcome.err
    wait_whole(lab, "a")
    assert term_of(lab) == first_term
    assert 0 not in started
    assert [lab.started_at(address) for address in new] == started
    assert lab.problems(traffic, generation="a", version=NEXT_SCHEMA, kept="b") == []


def test_the_second_server_is_killed_right_after_it_is_listed(lab: Lab):
    """onebaton is killed too, so that the leader hangs until the same command is run again."""
    first, second, _ = lab.addresses("a")
    lab.onebaton("rollback", "--yes")
    wait_whole(lab, "b")
    with writes(lab) as traffic:
        with Trial(lab).command("rollout", "--version", NEXT_SCHEMA) as command:
            assert command.reached("started", f"join:{lab.name}-a2")
            wait_until("its listing", lambda: len(lab.servers()) == 2, interval_s=0.02)
            command.signal(signal.SIGKILL)
            lab.sh(second, "systemctl mask -q opennebula; systemctl kill -s KILL opennebula")
        wait_until("the leader to hang", lambda: lab.raft(first) is None, interval_s=1)
        status = lab.status()
        assert "leads without a quorum" in status["problems"][0]
        assert [node["role"] for node in status["nodes"][:3]] == ["", "", "waiting to be listed"]
        lab.onebaton("rollout", "--version", NEXT_SCHEMA)
    wait_whole(lab, "a")
    assert lab.problems(traffic, generation="a", version=NEXT_SCHEMA, kept="b") == []
