"""The survey with its real scripts; ``ssh`` and the package managers are stand-ins on the PATH."""

import os
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from tests.fakes.cluster_config import cluster_config
from tests.fakes.desired import desired
from tests.fakes.hypervisors import software
from tests.fakes.planned.zone import zone

from onebaton.checks.cloud import probe
from onebaton.checks.cloud.survey import survey_cloud
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.survey import CloudSurvey, DriverUser, HostMemory, HostSoftware
from onebaton.core.process import Completed
from onebaton.machines.oned.api import OneZone

#: Each machine is a directory, with its os-release and its package manager's output.
TOOLS = {
    "runuser": 'shift 3; exec "$@"',
    "ssh-agent": 'shift 4; exec "$@"',
    "ssh": """
        [ "$1" != -G ] || exit 0
        while [ "$1" != -- ]; do shift; done
        cd "$MACHINES/$2" 2>/dev/null || { echo "Could not resolve hostname $2" >&2; exit 255; }
        [ ! -e hangs ] || exec sleep 60
        if [ -e waits ]; then
            rm waits
            while ls ../*/waits >/dev/null 2>&1; do sleep 0.2; done
        fi
        echo "Welcome"
        sed 's,/etc/os-release,./os-release,g' | sh""",
    "dpkg-query": """
        [ -e dpkg ] || { echo "dpkg-query: no packages found" >&2; exit 1; }
        [ -s dpkg ] || { echo "dpkg-query: error" >&2; exit 2; }
        cat dpkg""",
    "rpm": "cat rpm",
}
DEBIAN = 'PRETTY_NAME="Debian GNU/Linux 12 (bookworm)"\nVERSION_ID="12"\nID=debian\n'
ALMA = 'ID="almalinux"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.4"\n'
SLES = 'ID="sles"\nID_LIKE="suse"\nVERSION_ID="15.7"\n'


@dataclass
class Lab:
    """Stands in for the API and for ssh to the leader."""

    root: Path
    pools: dict[str, str] = field(default_factory=dict)
    is_reachable: bool = True
    scripts: int = 0

    def add(self, pool: str, tag: str, **fields: object) -> None:
        inner = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        self.pools[pool] = f"{self.pools.get(pool, '')}<{tag}>{inner}</{tag}>"

    def host(self, name: str, files: dict[str, str] | None = None, **fields: object) -> None:
        self.add("host", "HOST", **{"NAME": name, "STATE": 2, "VM_MAD": "kvm", **fields})
        for file, text in (files or {}).items():
            (self.root / name).mkdir(exist_ok=True)
            (self.root / name / file).write_text(text)

    def request(self, _endpoint: str, method: str, *_parameters: object) -> str:
        return f"<POOL>{self.pools.get(method.removesuffix('pool.info'), '')}</POOL>"

    read_xml = OneZone.read_xml

    def run(self, _host: object, script: str, *, stdin: str, timeout_s: float, what: str):
        if not self.is_reachable:
            raise UnavailableError("no ssh")
        self.scripts += 1
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            input=stdin,
            env={"PATH": f"{self.root}/bin:{os.environ['PATH']}", "MACHINES": str(self.root)},
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=True,
        )
        return Completed((what,), 0, done.stdout, done.stderr)

    def survey(self, *, log_in: bool = True) -> CloudSurvey:
        leader = zone(desired(3)).observe().leader
        return survey_cloud(probe.Probe(self, cluster_config()), self, leader, log_in=log_in)


@pytest.fixture
def lab(tmp_path: Path) -> Lab:
    (tmp_path / "bin").mkdir()
    for name, text in TOOLS.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "bin" / name).chmod(0o755)
    return Lab(tmp_path)


def test_systems_and_packages_are_read(lab):
    listed = "config-files opennebula-node-lxc=6.0.0-1\ninstalled opennebula-node-kvm=1:6.10.0-1\n"
    lab.host("deb", {"os-release": DEBIAN, "dpkg": listed})
    lab.host("bare", {"os-release": DEBIAN}, STATE=4)
    lab.host("alma", {"os-release": ALMA, "rpm": "installed opennebula-node-kvm=6.4.0.1\n"})
    lab.host("suse", {"os-release": SLES, "rpm": "installed opennebula-node-lxc=7.2.0\n"})
    assert dict(lab.survey().software) == {
        "deb": software("debian 12", "6.10.0"),
        "bare": software("debian 12", ""),
        "alma": software("almalinux 9.4", "6.4.0.1", "dnf"),
        "suse": HostSoftware("sles", "15.7", "zypper", (("opennebula-node-lxc", "7.2.0"),)),
    }


def test_a_host_that_cannot_be_read_is_unknown(lab):
    lab.host("gone; exit")
    lab.host("no-release", {"dpkg": ""})
    lab.host("broken-dpkg", {"os-release": DEBIAN, "dpkg": ""})
    lab.host("broken-rpm", {"os-release": ALMA})
    found = dict(lab.survey().software)
    assert [type(one) for one in found.values()] == [Unknown] * 4
    assert found["gone; exit"] == Unknown("Could not resolve hostname gone; exit")


def test_hosts_that_hang_have_a_deadline(lab, monkeypatch):
    monkeypatch.setattr(probe, "LOGIN_S", 1)
    for number in range(20):
        lab.host(f"kvm{number}", {"hangs": ""})
    assert {found for _, found in lab.survey().software} == {Unknown(probe.NO_ANSWER)}


def test_hosts_are_asked_at_the_same_time(lab):
    """Each of them answers only after all have been logged in to."""
    for number in range(20):
        lab.host(f"kvm{number}", {"os-release": DEBIAN, "waits": ""})
    assert [isinstance(found, Unknown) for _, found in lab.survey().software] == [False] * 20


def test_drivers_are_listed_and_only_machines_are_asked(lab):
    lab.host("off", STATE=8, IM_MAD="lxd", VM_MAD="lxd")
    lab.host("esx", IM_MAD="vcenter", VM_MAD="vCenter")
    lab.host("aws", IM_MAD="ec2", VM_MAD="ec2", TEMPLATE="<PUBLIC_CLOUD>YES</PUBLIC_CLOUD>")
    lab.add("datastore", "DATASTORE", NAME="system", DS_MAD="-", TM_MAD="vcenter")
    lab.add("vn", "VNET", NAME="used", VN_MAD="ebtables", USED_LEASES=3)
    lab.add("vn", "VNET", NAME="empty", VN_MAD="fw", USED_LEASES=0)
    assert replace(lab.survey(), memory=()) == CloudSurvey(
        (
            DriverUser("host", "off", frozenset({"lxd"}), is_idle=True),
            DriverUser("host", "esx", frozenset({"vcenter"})),
            DriverUser("host", "aws", frozenset({"ec2"})),
            DriverUser("datastore", "system", frozenset({"-", "vcenter"})),
            DriverUser("network", "used", frozenset({"ebtables"})),
            DriverUser("network", "empty", frozenset({"fw"}), is_idle=True),
        )
    )
    lab.host("kvm1", {"os-release": DEBIAN})
    assert (lab.survey(log_in=False).software, lab.scripts) == ((), 0)


def test_reserved_memory_is_what_the_scheduler_may_not_use(lab):
    share = "<TOTAL_MEM>16777216</TOTAL_MEM><MAX_MEM>12582912</MAX_MEM>"
    lab.host("10.0.0.31", HOST_SHARE=share, TEMPLATE="<HOSTNAME>kvm1</HOSTNAME>")
    assert lab.survey(log_in=False).memory == (HostMemory("10.0.0.31", "kvm1", 4096),)


def test_the_drivers_are_known_without_ssh_to_the_leader(lab):
    lab.host("kvm1")
    lab.is_reachable = False
    survey = lab.survey()
    assert (len(survey.users), survey.software) == (1, (("kvm1", Unknown("no ssh")),))


def test_a_malformed_pool_is_an_error(lab):
    lab.pools["host"] = "<HOST>"
    with pytest.raises(StepFailedError):
        lab.survey()


def test_a_front_end_and_a_half_installed_package_are_recognised(lab):
    listed = "installed opennebula=7.4.0-1\nhalf-configured opennebula-common=7.4.0-1\n"
    lab.host("both", {"os-release": DEBIAN, "dpkg": listed})
    ((_, found),) = lab.survey().software
    assert (found.is_front_end, found.release) == (True, "0")


def test_only_hosts_that_the_zone_s_drivers_do_not_monitor_are_doubtful(lab):
    hosts = {
        "fine": (2, "6.10.0"),
        "error": (3, "6.10.0"),
        "old": (2, "6.8.0"),
        "off": (8, "6.8.0"),
    }
    for name, (state, drivers) in hosts.items():
        lab.host(
            name, {"os-release": DEBIAN}, STATE=state, TEMPLATE=f"<VERSION>{drivers}</VERSION>"
        )
    lab.host("scrapped", STATE=8, TEMPLATE="<VERSION>6.8.0</VERSION>")
    assert [*dict(lab.survey(log_in="doubtful").software)] == ["error", "old", "off"]
