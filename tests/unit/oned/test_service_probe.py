"""The pauses of OneGate and OneFlow, on a clock that only the test moves, and their requests."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from tests.fakes.shared_clock import SharedClock

from onebaton.core.model.secret import Secret
from onebaton.machines.oned.service_probe import ServiceProbe
from onebaton.machines.oned.services import ServiceClient

GATE, FLOW = ("onegate", 5030), ("oneflow", 2474)


@contextmanager
def probing(refused=(), waiting=(), *, expects_downtime=True) -> Iterator:
    """An outage is a service, with its first and last second."""
    clock = SharedClock("probe ", 0.0)

    def is_served(*service) -> bool:
        now = clock.monotonic()
        for one, begin, end in waiting:
            if one == service and begin <= now < end:
                clock.sleep(end - now)
        return not any(one == service and begin <= now < end for one, begin, end in refused)

    probe = ServiceProbe(is_served, clock, lambda: expects_downtime)
    probe.follow([GATE, FLOW])
    try:
        yield probe, clock
    finally:
        probe.stop()
        clock.release()


def list_pauses(probe: ServiceProbe) -> dict[str, float]:
    return {row.target: row.longest_s for row in probe.stop()}


def test_a_pause_lasts_from_one_answer_to_the_next_whether_clients_wait_or_are_refused():
    with probing(refused=[(GATE, 2, 5)], waiting=[(FLOW, 2, 4)]) as (probe, clock):
        clock.run_until(10)
        assert list_pauses(probe) == pytest.approx({"OneGate": 3.25, "OneFlow": 2.25})


def test_a_service_that_never_returns_pauses_until_the_end():
    with probing(refused=[(GATE, 2, 99)]) as (probe, clock):
        clock.run_until(10)
        assert list_pauses(probe)["OneGate"] == pytest.approx(8.25)


def test_skipped_requests_are_no_pause_and_hide_none():
    with probing(refused=[(GATE, 5, 9)], expects_downtime=False) as (probe, clock):
        clock.run_until(20)
        pauses = list_pauses(probe)
        assert pauses["OneFlow"] == pytest.approx(0.25)
        assert 4 <= pauses["OneGate"] <= 6.25


def test_a_service_that_was_never_offered_or_was_removed_has_no_pause():
    with probing(refused=[(GATE, 0, 99), (FLOW, 3, 99)]) as (probe, clock):
        clock.run_until(5)
        probe.follow([GATE])
        clock.run_until(10)
        assert list_pauses(probe) == {}


@pytest.mark.parametrize(
    ("status", "served"), [(404, {"oneflow", "onegate"}), (401, {"onegate"}), (500, set())]
)
def test_any_answer_but_an_error_of_the_service_is_good(status, served):
    seen = []

    class Service(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            seen.append((self.path, self.headers["Authorization"]))
            self.send_response_only(status)
            self.end_headers()

    client = ServiceClient("127.0.0.1", lambda: Secret("a:b"))
    with HTTPServer(("127.0.0.1", 0), Service) as server:
        for name in ("oneflow", "onegate"):
            threading.Thread(target=server.handle_request, daemon=True).start()
            assert client.is_served(name, server.server_port) is (name in served)
    assert seen == [("/onebaton-probe", "Basic YTpi"), ("/vm", None)]


def test_a_refused_connection_is_no_answer():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        client = ServiceClient("127.0.0.1", lambda: Secret("a:b"))
        assert not client.is_served("onegate", closed.getsockname()[1])
