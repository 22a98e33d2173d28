"""Debian's Prometheus with the example's job and rules, on this machine's loopback."""

import contextlib
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import requests
from ruamel.yaml import YAML
from tests.e2e.lab import ROOT, Lab
from tests.e2e.running import wait_until
from tests.real.unattended.site import NET

EXAMPLE = ROOT / "examples/prometheus"
PORT, ALERT_S = 9633, 120.0
MONITORING = f"monitoring: {{clients: [{NET}.1]}}\n"


def get(url: str, **parameters: str) -> requests.Response:
    with requests.Session() as session:
        session.trust_env = False
        return session.get(url, params=parameters, timeout=10)


@dataclass(frozen=True)
class Prometheus:
    url: str

    def query(self, expression: str) -> list[dict]:
        answer = get(f"{self.url}/api/v1/query", query=expression).json()
        assert answer["status"] == "success", answer
        return answer["data"]["result"]

    def list_alerts(self, since: float | None = None) -> set[str]:
        """Those that fire now, or have fired since that monotonic time."""
        firing = 'ALERTS{alertstate="firing"}'
        if since is not None:
            firing = f"max_over_time({firing}[{time.monotonic() - since:.0f}s])"
        return {row["metric"]["alertname"].removeprefix("Onebaton") for row in self.query(firing)}

    def wait_for_alert(self, name: str, since: float) -> None:
        left_s = ALERT_S - (time.monotonic() - since)
        wait_until(name, lambda: name in self.list_alerts(), timeout_s=left_s, interval_s=1)
        print(f"{name} fired after {time.monotonic() - since:.0f} s")  # noqa: T201 - the figure

    def wait_for_quiet(self, *, but: tuple[str, ...] = (), timeout_s: float = 180) -> None:
        with contextlib.suppress(AssertionError):
            wait_until(
                "quiet", lambda: self.list_alerts() <= {*but}, timeout_s=timeout_s, interval_s=1
            )
        assert self.list_alerts() <= {*but}


@contextlib.contextmanager
def scraping(lab: Lab, directory: Path) -> Iterator[Prometheus]:
    """Returns when all running nodes have been scraped."""
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(EXAMPLE, directory)
    config = YAML().load(file := directory / "prometheus.yml")
    (targets,) = config["scrape_configs"][0]["static_configs"]
    targets["targets"] = [f"{address}:{PORT}" for address in lab.front_ends()]
    YAML().dump(config, file)
    with socket.create_server(("127.0.0.1", 0)) as free:
        place = f"127.0.0.1:{free.getsockname()[1]}"
    options = {"config.file": file, "storage.tsdb.path": directory / "data"}
    options["web.listen-address"] = place
    argv = ["prometheus", *(f"--{name}={value}" for name, value in options.items())]
    with (directory / "log").open("w") as log, subprocess.Popen(argv, stderr=log) as process:
        prometheus = Prometheus(f"http://{place}")

        def has_scraped() -> bool:
            with contextlib.suppress(requests.RequestException):
                return len(prometheus.query("onebaton_server_healthy == 1")) == len(lab.running())
            return False

        try:
            wait_until("the first scrapes", has_scraped, interval_s=1)
            yield prometheus
        finally:
            process.terminate()
