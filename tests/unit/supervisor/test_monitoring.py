"""What a node tells Prometheus and load balancers, and what its clients cannot do."""

import contextlib
import http.client
import json
import os
import socket
import threading
import time
from collections.abc import Iterator
from dataclasses import replace

import pytest
from tests.unit.supervisor.observations import (
    FOLLOWER,
    LEADER,
    OWN,
    SECOND,
    STARTING,
    TERM,
    THIRD,
    lost,
    peer,
    vary,
)
from tests.unit.supervisor.pages import make_node, read_samples

from onebaton.supervisor import actions, listener, overview
from onebaton.supervisor.listener import Listener
from onebaton.supervisor.model import Mode, Observation, Process, Role, Status
from onebaton.supervisor.overview import Overview

WITHOUT_QUORUM = vary(LEADER, peers=(lost(SECOND), lost(THIRD)))
HELD = Observation(replace(FOLLOWER.node, mode=Mode.HANDS_OFF))


@pytest.fixture(autouse=True)
def lock(tmp_path, monkeypatch):
    monkeypatch.setattr(overview, "ZONE_LOCK", tmp_path / "lock")
    return tmp_path / "lock"


@pytest.mark.parametrize(
    ("seen", "health", "leader"),
    [
        (LEADER, 200, 200),
        (FOLLOWER, 200, 503),
        (WITHOUT_QUORUM, 200, 503),
        (vary(LEADER, peers=(peer(SECOND), lost(THIRD))), 200, 200),
        (vary(LEADER, status=Status(-1, Role.SOLO, 0), peers=()), 200, 200),
        (vary(LEADER, is_database_down=True), 503, 503),
        (vary(LEADER, is_blocked=True), 503, 503),
        (vary(LEADER, process=Process.ENDED), 503, 503),
        (STARTING, 503, 503),
        (HELD, 503, 503),
        (vary(HELD, has_any_address=True), 200, 200),
    ],
)
def test_the_checks(seen, health, leader):
    pages = make_node(seen)
    assert (pages["/health"]().status, pages["/leader"]().status) == (health, leader)
    samples = read_samples(pages)
    assert samples["server_healthy"] == (health == 200)
    assert samples["server_leader"] == (leader == 200)


def test_the_metrics_of_a_leader():
    log = replace(LEADER.log, last_index=103, has_skipped=True)
    seen = vary(LEADER, peers=(peer(SECOND), lost(THIRD, seconds=42)), log=log, free_mib=3)
    counted = Overview()
    counted.taken[actions.StepDown] = 2
    expected = {
        f"node_info 7.4.0-9f3a {OWN} 7.4.0": 1,
        "raft_role leader": 1,
        "raft_role follower": 0,
        "raft_term": TERM,
        "raft_servers": 3,
        "raft_unapplied_records": 3,
        "raft_record_skipped": 1,
        f"peer_up {SECOND}": 1,
        f"peer_up {THIRD}": 0,
        f"peer_unconfirmed_seconds {THIRD}": 42,
        "vip_held": 1,
        "service_up opennebula-flow.service": 1,
        "database_free_bytes": 3 << 20,
        "certificate_expiry_timestamp_seconds 443": 2e9,
        "supervisor_actions_total step_down": 2,
        "supervisor_actions_total kill": 0,
    }
    samples = read_samples(make_node(seen, counted))
    assert {name: samples[name] for name in expected} == expected


def test_an_old_observation_is_reported_as_old():
    pages = make_node(LEADER, age_s=60)
    samples = read_samples(pages)
    assert samples["observation_age_seconds"] >= 60
    assert not any(name.startswith(("server_", "raft_", "peer_", "vip_")) for name in samples)
    assert pages["/leader"]().status == pages["/health"]().status == 503
    assert json.loads(pages["/health"]().content) == {"state": "unknown", "role": "unknown"}


def as_role(role: Role, term: int) -> Observation:
    return vary(LEADER, status=Status(1, role, term))


@pytest.mark.parametrize(
    ("history", "failovers"),
    [
        ([LEADER, LEADER], 0),  # the supervisor was restarted
        ([FOLLOWER, as_role(Role.LEADER, 8), as_role(Role.LEADER, 8)], 1),
        ([as_role(Role.CANDIDATE, 8), as_role(Role.LEADER, 8)], 1),
        ([LEADER, STARTING, as_role(Role.LEADER, 9)], 1),
        ([LEADER, vary(LEADER, status=None), LEADER], 0),
        ([FOLLOWER, as_role(Role.FOLLOWER, 8)], 0),
    ],
)
@pytest.mark.parametrize("is_planned", [False, True])
def test_only_unplanned_elections_are_failovers(lock, history, failovers, is_planned):
    lock.write_text(json.dumps({"owner": {"user": "ada"} if is_planned else None}))
    counted = Overview()
    for seen in history:
        counted.note(seen, 0.0)
    assert counted.failovers == (0 if is_planned else failovers)


def test_the_lock_of_a_killed_run_holds_no_alert_back_for_long(lock):
    lock.write_text(json.dumps({"owner": {"user": "ada"}}))
    assert overview.is_changing()
    os.utime(lock, (0, time.time() - overview.ABANDONED_S))
    assert not overview.is_changing()
    for damaged in ("", "[]", "{}"):
        lock.write_text(damaged)
        assert not overview.is_changing()


@pytest.fixture
def place() -> Iterator[tuple[str, int]]:
    with Listener(("127.0.0.1", 0), ["127.0.0.0/31"], make_node(LEADER)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.server_address
        server.shutdown()


def ask(place, method: str, path: str, source: str = "127.0.0.1") -> tuple[int, bytes]:
    connection = http.client.HTTPConnection(*place, timeout=30, source_address=(source, 0))
    with contextlib.closing(connection):
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, answer.read()


def test_the_methods_and_paths(place, capfd):
    assert ask(place, "GET", "/leader?lag=1") == (200, b'{"state": "running", "role": "leader"}')
    assert ask(place, "HEAD", "/health") == ask(place, "OPTIONS", "/leader") == (200, b"")
    assert b"onebaton_raft_term 7.0" in ask(place, "GET", "/metrics")[1]
    assert (ask(place, "GET", "/")[0], ask(place, "POST", "/leader")[0]) == (404, 501)
    assert capfd.readouterr().err == ""


def test_only_the_named_clients_get_an_answer(place):
    with pytest.raises(ConnectionError):
        ask(place, "GET", "/metrics", source="127.0.0.2")


def test_a_long_request_is_cut_off(place):
    with pytest.raises(ConnectionError):
        ask(place, "GET", "/metrics?" + "a" * listener.MAX_REQUEST_BYTES)


def test_idle_clients_make_room_for_a_new_one(place, monkeypatch):
    monkeypatch.setattr(listener, "MAX_CONNECTIONS", 4)
    monkeypatch.setattr(listener._Handler, "timeout", 600)
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(socket.create_connection(place, 30)) for _ in range(6)]
        assert ask(place, "GET", "/health")[0] == 200
        assert [one.recv(1) for one in idle[:3]] == [b""] * 3
