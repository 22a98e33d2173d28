"""Other people's software on a front-end, with the real systemd, dpkg and MariaDB."""

from collections.abc import Iterator
from dataclasses import replace
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest
from tests.cases import read_case
from tests.integration.frontend_lab import Lab, front_ends, wait_for
from tests.integration.test_inventory import fates_of, with_fates

from onebaton.checks.cloud.checks import find_failures, passed
from onebaton.checks.cloud.compare import Seen, SshCloud
from onebaton.checks.cloud.monitors import list_monitors, run_monitors
from onebaton.checks.cloud.probe import Probe, Targets
from onebaton.context.local import SystemClock
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.templates import part
from onebaton.machines.image import baked
from onebaton.machines.node.inspection.facts import Examiner
from onebaton.upgrade.adoption import foreign
from onebaton.upgrade.adoption.inventory import take

pytestmark = pytest.mark.integration

SAN = read_case("san-without-bridge/input.sql").split("'")[3]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("other"), 1) as lab:
        yield lab


def sh(lab: Lab, script: str) -> str:
    return lab.sh(lab.hosts[0], script)


def put(lab: Lab, path: str, text: str, mode: str = "644") -> None:
    lab.put(lab.hosts[0], path, text, mode)


def add_unit(lab: Lab, name: str, command: str = "sleep infinity") -> None:
    text = f"[Service]\nExecStart={command}\n[Install]\nWantedBy=multi-user.target\n"
    put(lab, f"/lib/systemd/system/{name}.service", text)
    sh(lab, "systemctl daemon-reload")


def test_added_and_patched_programs_are_items(lab: Lab):
    added, patched = read_case("files-in-usr-lib-one/paths.txt").split()
    put(lab, f"/{patched}", "packaged")
    info = "/var/lib/dpkg/info/opennebula"
    sh(lab, f"cd /; md5sum {patched} >> {info}.md5sums; find /usr/lib/one/ruby >> {info}.list")
    before = fates_of(take(lab.ssh, lab.hosts))
    assert not [name for name in before if name.startswith(("/usr/lib", "/usr/share", "/usr/bin"))]
    put(lab, f"/{added}", "added")
    sh(lab, f"echo '# patched' | tee -a /{patched} /usr/bin/onedb")
    new = {f"/{added}": "baked", f"/{patched}": "dropped?", "/usr/bin/onedb": "dropped?"}
    assert fates_of(take(lab.ssh, lab.hosts)) == before | new


@pytest.mark.parametrize(
    ("server", "port", "is_local"),
    [
        ("127.0.0.1", "6033", False),
        ("192.0.2.9", "3306", False),
        ("127.0.0.2", "3306", False),
        ("127.0.0.1", "0", True),
        ("localhost", "6033", True),
    ],
)
def test_oneds_settings_lead_to_its_database(lab: Lab, server, port, is_local):
    conf, (host,) = read_case("database-behind-local-proxy/db.conf"), lab.hosts
    put(lab, "/etc/one/oned.conf", conf.replace("127.0.0.1", server).replace("6033", port))
    examined = Examiner(lab.ssh, lab.frontends.config, SystemClock()).examine([host])[host.name]
    expected = {} if is_local else {"remote": f"{server}:{port}"}
    assert foreign.read(lab.ssh, host).topology == examined.topology == expected


def test_a_cluster_manager_counts_if_it_fails_the_zone_over(lab: Lab):
    def find(address: str) -> str | None:
        return foreign.read(lab.ssh, lab.hosts[0], address).topology.get("manager")

    put(lab, "/etc/keepalived/keepalived.conf", read_case("keepalived-baked/keepalived.conf"))
    assert find("10.0.0.80") is None
    for name in ("keepalived", "pacemaker"):
        add_unit(lab, name)
        sh(lab, f"systemctl start {name}")
    assert (find("10.0.0.80"), find("10.0.0.8")) == ("keepalived", None)
    put(lab, "/etc/keepalived/conf.d/one.conf", 'notify_master "/opt/take.sh now"\n')
    put(lab, "/opt/take.sh", "systemctl start opennebula\n")
    assert find("10.0.0.8") == "keepalived"
    put(lab, "/var/lib/pacemaker/cib/cib.xml", '<primitive class="systemd" type="opennebula">')
    assert find("10.0.0.8") == "Pacemaker"


def test_an_unknown_service_starts_in_a_rollout_but_not_in_a_rehearsal(lab: Lab):
    names = ("mesh", "haproxy")
    fates = InventoryConfig(baked=tuple(f"unit:{name}.service" for name in names))
    for name in names:
        add_unit(lab, name)
    listed = "usr/share/onebaton/harmless-units"
    put(lab, f"/{listed}", part("packer", "files", listed).read_text())
    put(lab, "/opt/onebaton-bake/run", part("packer", "provision/35-inventory.sh").read_text())
    bake = "cd /opt/onebaton-bake; cat > inventory.tar; sh run; mkdir -p /var/lib/onebaton"
    lab.ssh.run(lab.hosts[0], bake, stdin=baked.pack(fates), what="baking")
    sh(lab, "systemctl daemon-reload; systemctl start mesh haproxy")
    setup = with_fates(lab, fates).configuration
    for command, state in (("install -D /dev/null", "inactive"), ("rm", "active")):
        sh(lab, f"{command} /etc/onebaton/isolation.nft")
        setup.apply_inventory((), lab.hosts)
        assert sh(lab, "systemctl is-active mesh haproxy").split() == [state, "active"]


def test_a_node_without_the_san_or_a_drivers_client_fails(lab: Lab):
    own = "<BRIDGE_LIST>kvm1</BRIDGE_LIST><API_TOKEN>made-up</API_TOKEN></TEMPLATE>"
    bridged = SAN.replace("101", "102").replace("</TEMPLATE>", own)
    bodies = (SAN, bridged, bridged.replace("fs_lvm_ssh", "acme"))
    monitors = list_monitors(map(ET.fromstring, bodies))
    assert [monitor.driver for monitor in monitors] == ["tm/fs_lvm_ssh", "tm/acme"]
    for path, command in {
        "/var/lib/one/remotes/tm/fs_lvm_ssh/monitor": "echo TOTAL_MB=1",
        "/var/lib/one/remotes/tm/acme/monitor": "acme || { echo no login with made-up; exit 1; }",
        "/usr/local/bin/acme": "base64 -d | grep made-up && echo TOTAL_MB=1",
        "/usr/local/bin/vgdisplay": "test $1 = vg-one-101",
    }.items():
        put(lab, path, f"#!/bin/sh\n{command}\n", "755")
    before = passed(run_monitors(lab.ssh, lab.hosts[0], monitors))
    sh(lab, "rm /usr/local/bin/acme /usr/local/bin/vgdisplay")
    failures = find_failures("new", run_monitors(lab.ssh, lab.hosts[0], monitors), before)
    assert {failure.id: failure.evidence for failure in failures} == {
        "datastore-driver:101": "it lacks the volume group vg-one-101",
        "datastore-driver:102": "no login with …",
    }


@pytest.mark.parametrize(("name", "port"), [("form", 13013), ("ks", 10780)])
def test_a_service_that_ran_on_the_former_leader_must_listen_again(lab: Lab, name, port):
    (host,), unit = lab.hosts, f"opennebula-{name}.service"
    cloud = SshCloud(Probe(lab.ssh, lab.frontends.config), None, ())

    def list_failures(baseline) -> list[str]:
        found = cloud._silent_ports(SimpleNamespace(port=2633), host, (), baseline, strict=False)
        return [failure.id for failure in found]

    put(lab, f"/etc/one/one{name}-server.conf", f":server:\n  :port: {port}\n")
    add_unit(lab, f"opennebula-{name}", f"python3 -m http.server -d /srv -b 127.0.0.1 {port}")
    sh(lab, f"systemctl start {unit}")
    wait_for(lambda: unit in cloud.probe.read_services(host).running, unit)
    services = cloud.probe.read_services(host)
    seen = Seen(Targets({}, (), (), (), {}, {}, {}), {host: {}}, {host: services})
    baseline = cloud._record(seen, host, services)
    assert list_failures(baseline) == []
    add_unit(lab, f"opennebula-{name}")
    sh(lab, f"systemctl restart {unit}")
    assert list_failures(baseline) == [f"unit:{unit}"]
    assert list_failures(replace(baseline, passed=())) == []


def test_only_the_agents_of_silent_hosts_without_vms_are_restarted(lab: Lab):
    hosts = {"empty": 0, "busy": 1, "reporting": 0, "without-drivers": 0}
    body = "<HOST><IM_MAD>kvm</IM_MAD><HOST_SHARE><RUNNING_VMS>{}</RUNNING_VMS></HOST_SHARE></HOST>"
    rows = ", ".join(
        f"({oid}, 2, '{name}', '{body.format(vms)}')"
        for oid, (name, vms) in enumerate(hosts.items())
    )
    table = "host_pool (oid INT, state INT, name TEXT, body TEXT)"
    lab.frontends.database.create_database(lab.hosts[0])
    lab.frontends.configuration.configure(lab.hosts[0], server_id=0, election_timeout_ms=1000)
    statements = f"CREATE OR REPLACE TABLE {table}; INSERT INTO host_pool VALUES {rows}"  # noqa: S608 - our own rows
    sh(lab, f'mariadb opennebula -e "{statements}"')
    ssh = """#!/bin/bash
        host=${@: -2:1}
        [[ $* != *'ruby -'* ]] || exit 1  # no host can report without a restart
        [[ $* != *pkill* ]] || echo "$host $(grep -oE '[0-9.]{7,}')" >> /tmp/restarted
        [ "$host" != without-drivers ]"""
    put(lab, "/usr/local/bin/ssh", ssh, "755")
    try:
        probe = Probe(lab.ssh, lab.frontends.config)
        probe.request_reports(lab.hosts[0], ["empty", "busy", "without-drivers"])
    finally:
        sh(lab, "rm /usr/local/bin/ssh")
    assert sh(lab, "cat /tmp/restarted") == f"empty {lab.vip.address}"
