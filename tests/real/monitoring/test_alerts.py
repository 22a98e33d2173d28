"""Each fault raises its alert in Debian's Prometheus, and the alert clears afterwards."""

import contextlib
import json
import socket
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from statistics import median

import pytest
from tests.e2e.renames import Renames
from tests.e2e.running import wait_until
from tests.e2e.unattended import require_survival
from tests.fakes.certificates import issue
from tests.faults import outages
from tests.real.diverged.partitions import DivergingZone
from tests.real.lab import LOGS
from tests.real.monitoring.prometheus import ALERT_S, EXAMPLE, MONITORING, PORT, get, scraping
from tests.real.packages import LATEST
from tests.real.unattended.site import UnattendedLab, find_longest_pauses, unattended_zone
from tests.real.unattended.test_quiet import require_idle

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]

SUPERVISOR, SLOW_CLIENTS = "onebaton-supervisor", 50
SERVE_TLS = "systemd-run openssl s_server -quiet -www -accept 443 -cert /root/tls.pem"


@pytest.fixture(scope="module")
def lab() -> Iterator[UnattendedLab]:
    with unattended_zone(LATEST, "test_alerts", more=MONITORING) as made:
        yield made


@pytest.fixture(scope="module")
def prometheus(lab):
    with scraping(lab, LOGS / "test_alerts/prometheus") as made:
        yield made


@pytest.fixture(scope="module")
def renames(lab) -> Renames:
    return Renames(lab, rows=2500)


def ask(lab: UnattendedLab, path: str) -> dict[str, int]:
    return {node: get(f"http://{node}:{PORT}{path}").status_code for node in lab.running()}


def find_follower(lab: UnattendedLab) -> str:
    return min({*lab.running()} - {lab.leader()})


@contextlib.contextmanager
def never_reading(lab: UnattendedLab) -> Iterator[None]:
    """Each node has fifty clients all the time. Half of them have asked for the metrics."""
    is_over = False

    def hold(address: str, request: bytes) -> None:
        while not is_over:
            with contextlib.suppress(OSError), socket.create_connection((address, PORT), 5) as one:
                one.sendall(request)
                time.sleep(4)

    requests = (b"GET /metrics HTTP/1.1\r\n\r\n", b"GET /met") * (SLOW_CLIENTS // 2)
    with ThreadPoolExecutor(SLOW_CLIENTS * lab.size) as clients:
        for address in lab.running():
            for request in requests:
                clients.submit(hold, address, request)
        try:
            yield
        finally:
            is_over = True


def test_the_pages(lab: UnattendedLab, prometheus):
    leader, follower = lab.leader(), find_follower(lab)
    assert ask(lab, "/leader") == {node: 200 if node == leader else 503 for node in lab.running()}
    assert {*ask(lab, "/health").values()} == {200}
    metrics = get(f"http://{leader}:{PORT}/metrics").text
    subprocess.run(["promtool", "check", "metrics"], input=metrics, text=True, check=True)
    assert f'version="{LATEST}"' in metrics
    assert lab.session.partition(":")[2] not in metrics
    stranger = f"curl --silent --max-time 5 http://{leader}:{PORT}/metrics || echo refused"
    assert lab.sh(follower, stranger) == "refused\n"
    assert prometheus.list_alerts() == set()
    lab.onebaton("doctor")
    lab.onebaton("drift")


def test_a_lost_leader(lab: UnattendedLab, prometheus, renames):
    def lose() -> None:
        since = time.monotonic()
        with ThreadPoolExecutor() as threads:
            threads.submit(outages.cut_power, lab, lab.leader(), ALERT_S)
            prometheus.wait_for_alert("Failover", since)
            prometheus.wait_for_alert("ServerDown", since)
            assert prometheus.list_alerts() == {"Failover", "ServerDown"}

    require_survival(lab, renames, lose)
    prometheus.wait_for_quiet(but=("Failover",))


def test_slow_clients_do_not_delay_a_partition(lab: UnattendedLab, renames):
    def measure() -> tuple[float, float]:
        """The pause of the writes, and the time until the leader has given up the virtual IP."""
        leader, seconds = lab.leader(), []

        def cut_off() -> None:
            with outages.partition(lab, leader, *({*lab.running()} - {leader})):
                began = time.monotonic()
                wait_until("the virtual IP to move", lambda: not lab.held_by(leader))
                seconds.append(time.monotonic() - began)
                assert ask(lab, "/leader")[leader] == 503
                time.sleep(10)

        require_survival(lab, renames, cut_off)
        return find_longest_pauses(API=renames.times)["API"], seconds[0]

    without, beside = [], []
    for _ in range(3):
        without.append(measure())
        with never_reading(lab):
            beside.append(measure())
    print(f"pause and virtual IP, alone: {without}; with slow clients: {beside}")  # noqa: T201 - the figures
    assert median(one[1] for one in beside) < median(one[1] for one in without) + 1


def test_a_skipped_record(lab: UnattendedLab, prometheus, renames):
    """Only servers without supervisors skip one."""
    zone = DivergingZone(lab, "a", renames)
    for node in lab.running():
        lab.sh(node, f"systemctl stop {SUPERVISOR}")
    zone.diverge(1)
    since = time.monotonic()
    for node in lab.running():
        lab.sh(node, f"systemctl start {SUPERVISOR}")
    prometheus.wait_for_alert("RecordSkipped", since)
    zone.recover()
    prometheus.wait_for_quiet(but=("Failover",))


def test_a_stopped_supervisor(lab: UnattendedLab, prometheus):
    """The leader's. When it starts again, it finds a new TLS service at once."""
    leader, since = lab.leader(), time.monotonic()
    lab.sh(leader, f"systemctl stop {SUPERVISOR}")
    lab.sh(
        leader, f"echo '{b''.join(issue('cloud.example')).decode()}' > /root/tls.pem; {SERVE_TLS}"
    )
    prometheus.wait_for_alert("SupervisorDown", since)
    assert prometheus.list_alerts() <= {"SupervisorDown", "Failover"}
    lab.sh(leader, f"systemctl start {SUPERVISOR}")
    prometheus.wait_for_quiet(but=("Failover",))


def test_a_full_disk(lab: UnattendedLab, prometheus, renames):
    def fill() -> None:
        since = time.monotonic()
        with ThreadPoolExecutor() as threads:
            threads.submit(outages.fill_disk, lab, find_follower(lab), ALERT_S * 0.7)
            prometheus.wait_for_alert("DiskFull", since)

    require_survival(lab, renames, fill)
    prometheus.wait_for_quiet(timeout_s=400)


def test_an_idle_supervisor_costs_little(lab: UnattendedLab, prometheus):
    require_idle(lab)
    assert prometheus.list_alerts() == set()


def test_every_query_of_the_dashboard_has_data(prometheus):
    for panel in json.loads((EXAMPLE / "dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            query = target["expr"].replace("$zone", "prod")
            assert prometheus.query(query if target.get("instant") else f"({query})[1h:15s]"), query
