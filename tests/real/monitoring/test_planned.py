"""A roll and a cut-over raise no alert. The chat and the history tell of both."""

import contextlib
import json
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from tests.e2e.renames import Renames
from tests.e2e.unattended import list_differences, wait_for_none
from tests.real.lab import LOGS
from tests.real.monitoring.prometheus import ALERT_S, MONITORING, scraping
from tests.real.packages import FIRST, LATEST
from tests.real.unattended.site import UnattendedLab, unattended_zone

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]


@pytest.fixture(scope="module")
def chat() -> Iterator[list[str]]:
    texts: list[str] = []

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            texts.append(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"])
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Webhook) as server, pytest.MonkeyPatch.context() as patch:
        patch.setenv("WEBHOOK", f"http://127.0.0.1:{server.server_port}")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield texts
        server.shutdown()


@pytest.fixture(scope="module")
def lab(chat) -> Iterator[UnattendedLab]:
    more = MONITORING + "notify: {url: {env: WEBHOOK}}\n"
    with unattended_zone(FIRST, "test_planned", more=more) as made:
        yield made


@contextlib.contextmanager
def writing(lab: UnattendedLab, generation: str) -> Iterator[None]:
    """Afterwards, every server of that generation has every write."""
    renames = Renames(lab, rows=1200, period_s=3.0)
    with renames.writing():
        yield
    wait_for_none(lambda: list_differences(lab, lab.addresses(generation), renames))


def test_no_alert_is_raised(lab: UnattendedLab):
    with scraping(lab, LOGS / "test_planned/prometheus") as prometheus:
        since, config = time.monotonic(), lab.folder / "cluster.yaml"
        config.write_text(config.read_text() + "oned: {limit_purge: 90000}\n")
        with writing(lab, "b"):
            lab.onebaton("rollout", "--yes", timeout_s=1800)
        assert prometheus.list_alerts(since) == set()
        config.write_text(config.read_text().replace(f"version: {FIRST}", f"version: {LATEST}"))
        lab.onebaton("bake", timeout_s=1200)
        lab.onebaton("rehearse", timeout_s=1800)
        with writing(lab, "a"):
            lab.onebaton("rollout", "--yes", timeout_s=1800)
        time.sleep(ALERT_S)
        assert prometheus.list_alerts(since) == set()
        (leader,) = prometheus.query(
            "onebaton_node_info and on (instance) onebaton_server_leader == 1"
        )
        assert (leader["metric"]["server"], leader["metric"]["version"]) == (lab.leader(), LATEST)
        assert len(prometheus.query("onebaton_server_retired == 1")) == lab.size


def test_the_chat_and_the_history(lab: UnattendedLab, chat: list[str]):
    history = lab.onebaton("report", capture=True)
    print(*chat, history, sep="\n")  # noqa: T201 - for a human to judge
    assert chat[-1] == f"Rollout of zone {lab.name} to {LATEST} finished"
    assert sum(" started by " in text for text in chat) == sum("finished" in text for text in chat)
    assert "+ oned.limit_purge: 90000" in history
    assert f"version: {FIRST} → {LATEST}" in history
