"""promtool checks the nodes' metrics, and runs the example's rules on them."""

import json
import re
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families
from ruamel.yaml import YAML
from tests.fakes.certificates import issue
from tests.unit.supervisor.observations import FOLLOWER, LEADER, STARTING, lost, peer, vary
from tests.unit.supervisor.pages import make_node

from onebaton.supervisor import actions
from onebaton.supervisor.certificates import Certificates
from onebaton.supervisor.model import Mode, Observation, Process
from onebaton.supervisor.overview import Overview

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[2]
EXAMPLE = ROOT / "examples/prometheus"
RULES = YAML(typ="safe").load(EXAMPLE / "alerts.yml")["groups"][0]["rules"]
ONE, TWO, THREE = ADDRESSES = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
SCRAPES_A_MINUTE, BEFORE_MIN, AFTER_MIN = 4, 2, 62
Samples = dict[str, float]


def promtool(*words: object, stdin: bytes = b"") -> None:
    argv = ["promtool", *map(str, words)]
    done = subprocess.run(argv, input=stdin, capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr).decode()


def scrape(
    nodes: Mapping[str, Observation | None] = {},
    down: tuple[str, ...] = (),
    counted: Overview | None = None,
    **values: float,
) -> Samples:
    """A zone that the first server leads. ``None`` does not answer, and ``values`` replace its."""
    samples = {}
    for address, seen in ({ONE: LEADER, TWO: FOLLOWER, THREE: FOLLOWER} | nodes).items():
        target = {"job": "onebaton", "instance": address, "one_zone": "z"}
        samples[name_series("up", target)] = float(seen is not None)
        if seen is None:
            continue
        peers = [lost(one) if one in down else peer(one) for one in ADDRESSES if one != address]
        pages = make_node(replace(seen, peers=(*peers,)), counted if address == ONE else None)
        for family in text_string_to_metric_families(pages["/metrics"]().content.decode()):
            for name, labels, value, *_ in family.samples:
                own = {"server": address} if name == "onebaton_node_info" else {}
                is_replaced = address == ONE and (key := name.removeprefix("onebaton_")) in values
                samples[name_series(name, labels | own | target)] = (
                    values[key] if is_replaced else value
                )
    return {name: value for name, value in samples.items() if not name.startswith("process_")}


def name_series(name: str, labels: Mapping[str, str]) -> str:
    return name + "{" + ",".join(f'{key}="{value}"' for key, value in labels.items()) + "}"


PARKED = vary(STARTING, mode=Mode.RETIRED, process=Process.NONE)
BEHIND = vary(FOLLOWER, log=replace(FOLLOWER.log, last_applied=50))
LOST_WRITE = Overview()
LOST_WRITE.taken[actions.ReportFailedUpdate] = 1
#: Each state, the minutes for which it lasts, and the alerts that fire then.
CASES = {
    "sound": (scrape(), 10, []),
    "lost node": (scrape({TWO: None}, down=(TWO,)), 2, ["ServerDown"]),
    "failover": (scrape(failovers_total=1), 1, ["Failover"]),
    "skipped": (scrape(raft_record_skipped=1), 2, ["RecordSkipped"]),
    "stopped supervisor": (scrape({ONE: None}), 2, ["SupervisorDown"]),
    "full disk": (scrape(database_free_bytes=1e6), 2, ["DiskFull"]),
    "no leader": (scrape({ONE: FOLLOWER}), 2, ["NoLeader", "NoVirtualIP"]),
    "two holders": (scrape({TWO: vary(FOLLOWER, has_any_address=True)}), 2, ["SplitBrain"]),
    "all lost": (scrape(dict.fromkeys(ADDRESSES)), 2, ["ZoneUnreachable"]),
    "no services": (scrape(service_up=0), 2, ["ServiceDown"]),
    "impaired": (scrape(supervisor_impaired=1), 6, ["SupervisorImpaired"]),
    "lag": (scrape({TWO: BEHIND}), 6, ["ServerLagging"]),
    "lost write": (scrape(counted=LOST_WRITE), 1, ["WriteNotStored"]),
    "certificate": (scrape(certificate_expiry_timestamp_seconds=1e6), 1, ["CertificateExpiring"]),
    "parked": (scrape({TWO: PARKED}, down=(TWO,)), 60, []),
    "parked for long": (scrape({TWO: PARKED}, down=(TWO,)), 242, ["ZoneDegraded"]),
    "waiting for an approval": (scrape(raft_servers=6), 242, []),
    "a swap": (scrape({TWO: None}, down=(TWO,), change_in_progress=1), 20, []),
    "a cut": (scrape({ONE: PARKED, TWO: BEHIND}, down=(ONE,), change_in_progress=1), 20, []),
}


def describe_test(name: str, during: Samples, minutes: int, alerts: list[str]) -> dict:
    """The zone is sound before and afterwards."""
    sound = CASES["sound"][0]
    phases = (sound, BEFORE_MIN), (during, minutes), (sound, AFTER_MIN)

    def list_values(series: str) -> str:
        return " ".join(
            f"{one[series]}+0x{count * SCRAPES_A_MINUTE - 1}"
            if series in one
            else f"stale _x{count * SCRAPES_A_MINUTE - 1}"
            for one, count in phases
        )

    def expect(minute: int, names: list[str]) -> dict:
        return {
            "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
            "eval_time": f"{minute * 60 - 15}s",
            "exp_samples": [{"labels": f'{{alertname="Onebaton{n}"}}', "value": 1} for n in names],
        }

    end = BEFORE_MIN + minutes
    return {
        "name": name,
        "interval": "15s",
        "input_series": [{"series": one, "values": list_values(one)} for one in sound | during],
        "promql_expr_test": [expect(end, alerts), expect(end + AFTER_MIN, [])],
    }


@pytest.mark.parametrize("seen", [LEADER, FOLLOWER, PARKED])
def test_the_metrics_follow_the_naming_rules(seen):
    promtool("check", "metrics", stdin=make_node(seen)["/metrics"]().content)


def test_each_alert_fires_and_clears(tmp_path):
    promtool("check", "config", EXAMPLE / "prometheus.yml")
    tests = [describe_test(name, *case) for name, case in CASES.items()]
    suite = {"rule_files": [str(EXAMPLE / "alerts.yml")], "evaluation_interval": "15s"}
    (file := tmp_path / "tests.yml").write_text(json.dumps(suite | {"tests": tests}))
    promtool("test", "rules", file)
    tested = {f"Onebaton{name}" for *_, names in CASES.values() for name in names}
    assert tested == {rule["alert"] for rule in RULES if "alert" in rule}


def test_each_alert_links_to_a_part_of_the_emergency_page():
    headings = re.findall(r"(?m)^## (.*)", (ROOT / "docs/emergencies.md").read_text())
    parts = {f"docs/emergencies.md#{text.lower().replace(' ', '-')}" for text in headings}
    assert {rule["annotations"]["runbook_url"] for rule in RULES if "alert" in rule} <= parts


def test_the_dashboard_and_the_manual_name_existing_metrics(tmp_path):
    served = {name.partition("{")[0] for name in scrape()} - {"up"}
    panels = json.loads((EXAMPLE / "dashboard.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    assert {*re.findall(r"onebaton_\w+", " ".join(queries))} <= served
    rules = [{"record": f"query{n}", "expr": query} for n, query in enumerate(queries)]
    (file := tmp_path / "rules.yml").write_text(
        json.dumps({"groups": [{"name": "a", "rules": rules}]})
    )
    promtool("check", "rules", file)
    table = (ROOT / "docs/monitoring.md").read_text().partition("| meaning |")[2].split("\n\n")[0]
    listed = re.findall(r"`(\w+)`", " ".join(re.findall(r"(?m)^\| (.*?) \|", table)))
    assert {f"onebaton_{name}" for name in listed} == served


def test_the_expiry_of_a_certificate_is_read(tmp_path):
    (file := tmp_path / "pem").write_bytes(issue("cloud.example", age_days=80)[0])
    served = Certificates(f"printf '443\\tnginx.service\\t%s\\n' $(base64 -w 0 {file})")
    served.refresh()
    days = (served.expiries["443"] - file.stat().st_mtime) / 86400
    assert days == pytest.approx(10, abs=0.1)
