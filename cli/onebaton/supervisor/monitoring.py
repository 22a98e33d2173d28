"""Serves ``/metrics``, ``/health`` and ``/leader``, from threads of its own."""

import json
import sys
import time
from collections.abc import Callable, Mapping
from functools import partial
from http import HTTPStatus

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest

from onebaton.supervisor import certificates
from onebaton.supervisor.certificates import Certificates
from onebaton.supervisor.listener import Listener, Page
from onebaton.supervisor.metrics import NodeMetrics
from onebaton.supervisor.model import Observation
from onebaton.supervisor.overview import Overview, is_healthy, is_leader
from onebaton.supervisor.settings import Settings
from onebaton.supervisor.watching import Loop

RETRY_S = 10.0
#: Every release of Prometheus reads this format.
_TEXT_FORMAT = "text/plain; version=0.0.4; charset=utf-8"


def serve(settings: Settings, overview: Overview) -> None:
    """Never returns: a node keeps these settings until it is replaced."""
    served = Certificates(settings.certificates_script)
    Loop(served.refresh, interval_s=certificates.INTERVAL_S)
    _listen(settings, make_pages(settings, overview, served))


def make_pages(
    settings: Settings, overview: Overview, served: Certificates
) -> Mapping[str, Callable[[], Page]]:
    registry = CollectorRegistry()
    registry.register(NodeMetrics(settings, overview, served))
    ProcessCollector(registry=registry)
    return {
        "/metrics": lambda: Page(HTTPStatus.OK, _TEXT_FORMAT, generate_latest(registry)),
        "/health": partial(_check, overview, is_healthy),
        "/leader": partial(_check, overview, is_leader),
    }


def _check(overview: Overview, is_true: Callable[[Observation], bool]) -> Page:
    _, seen = overview.read(time.monotonic())
    said = {"state": "unknown", "role": "unknown"}
    if seen is not None:
        said["state"] = "running" if is_healthy(seen) else "stopped"
        said["role"] = "unknown" if seen.role is None else seen.role.name.lower()
    status = HTTPStatus.OK if seen is not None and is_true(seen) else HTTPStatus.SERVICE_UNAVAILABLE
    return Page(status, "application/json", json.dumps(said).encode())


def _listen(settings: Settings, pages: Mapping[str, Callable[[], Page]]) -> None:
    """The node may not have its address yet, and another program may have the port."""
    place, reported = (settings.address, settings.metrics_port), ""
    while True:
        try:
            with Listener(place, settings.metrics_clients, pages) as listener:
                listener.serve_forever(poll_interval=RETRY_S)
        except OSError as error:
            if str(error) != reported:
                sys.stderr.write(f"<3>cannot serve the metrics on port {place[1]}: {error}\n")
            reported = str(error)
            time.sleep(RETRY_S)
