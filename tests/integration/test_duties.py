"""Jobs, web sites and the firewall, with the real cron, nginx and nftables.

The tests run in their order.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from tests.cases import read_case
from tests.integration.frontend_lab import Lab, front_ends
from tests.integration.test_inventory import accept_all, with_fates

from onebaton.checks.cloud.checks import find_failures, passed
from onebaton.checks.cloud.probe import Probe, Targets
from onebaton.checks.cloud.surface import Surface
from onebaton.context.local import SystemClock
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.errors import ConfigError
from onebaton.machines.node_files.carried import read_paths
from onebaton.machines.node_files.firewall import apply_firewall
from onebaton.maintenance.jobs.adapter import SshJobs
from onebaton.maintenance.jobs.rules import describe_jobs
from onebaton.upgrade.adoption.inventory import take
from onebaton.upgrade.rehearsal.isolation import NodeIsolation

pytestmark = [pytest.mark.integration, pytest.mark.long]

CRONTAB = "/var/spool/cron/crontabs/oneadmin"
#: On 31 February, because its hosts are examples.
JOBS = read_case("cron-runs-in-rehearsal/crontab").replace("* * * *", "* 31 2 *")
TIMER = "[Timer]\nOnCalendar=yearly\nUnit=logrotate.service\n[Install]\nWantedBy=timers.target\n"
FATES = InventoryConfig(
    baked=("unit:cron.service", "unit:own.timer", "unit:logrotate.timer", "/etc/crontab"),
    carried=(CRONTAB, "/etc/cron.daily", "/etc/systemd/system/own.timer"),
)
SITE = """server {{ listen 443 ssl; server_name cloud.test; location / {{ {} }}
    ssl_certificate /etc/ssl/{name}.pem; ssl_certificate_key /etc/ssl/{name}.pem; }}"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("duties"), 2) as lab, ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: lab.install(host, "cron", "nginx-light"), lab.hosts))
        old = lab.hosts[0]
        for name in ("first", "second"):
            key = "-newkey ed25519 -nodes -keyout - -subj /CN=cloud.test"
            pem = lab.sh(old, f"openssl req -x509 {key}")
            for host in lab.hosts:
                lab.put(host, f"/etc/ssl/{name}.pem", pem)
        lab.sh(old, f"ip address add {lab.vip.cidr} dev eth0")
        serve(lab, old, "return 200;")
        yield lab


def serve(lab: Lab, host, location: str, certificate: str = "first") -> None:
    lab.put(host, "/etc/nginx/conf.d/cloud.conf", SITE.format(location, name=certificate))
    lab.sh(host, "systemctl reset-failed nginx; systemctl restart nginx")


def compare(lab: Lab) -> dict[str, str]:
    probe, (old, new) = Probe(lab.ssh, lab.frontends.config), lab.hosts
    services = {host: probe.read_services(host) for host in lab.hosts}
    failures, warnings = Surface(probe, old, [new], services, (), (), bool).compare()
    assert warnings == []
    return {one.id: one.evidence for one in failures}


@pytest.mark.parametrize(
    ("location", "certificate", "evidence"),
    [
        ("proxy_pass http://127.0.0.1:9869;", "first", "HTTP status 502, instead of 200"),
        ("return 404;", "first", "HTTP status 404"),
        ("return 200;", "second", "the certificate "),
        ("proxy_pass http://127.0.0.1:2633;", "first", "same"),
        ("return 302 /fireedge;", "first", "same"),
    ],
)
def test_a_site_is_compared_by_its_status_and_certificate(lab, location, certificate, evidence):
    serve(lab, lab.hosts[1], location, certificate)
    assert compare(lab).get("site:https://cloud.test:443", "same").startswith(evidence)


def test_ldap_is_asked_with_the_drivers_settings(lab: Lab):
    host, probe = lab.hosts[0], Probe(lab.ssh, lab.frontends.config)
    lab.install(host, "slapd", "ruby", "ruby-net-ldap")

    def check(settings: str):
        lab.put(host, "/etc/one/auth/ldap_auth.conf", f"one:\n  :host: 127.0.0.1\n{settings}")
        return probe.check_local(host, Targets({}, (), (), (), {}, {}, {}), ())

    before = passed(check(""))
    for settings, evidence in (
        ("  :user: cn=one\n  :password: made-up\n", "Invalid Credentials"),
        ("  :encryption: :simple_tls\n", "SSL"),
    ):
        (failure,) = find_failures("new", check(settings), before)
        assert (failure.id, evidence in failure.evidence) == ("ldap:127.0.0.1", True)
    lab.sh(host, "systemctl stop slapd")


def test_a_node_is_exposed_until_it_has_the_drafted_firewall(lab: Lab, tmp_path):
    old, new = lab.hosts
    rules = "iif lo accept; tcp flags != syn accept; iifname eth0 tcp dport { 22, 443 } accept"
    chain = f"chain input {{ type filter hook input priority 0; policy drop; {rules}; }}"
    lab.sh(old, f"nft 'table inet own {{ {chain}; }}'")
    assert {*compare(lab)} == {"exposed:80", "exposed:2634"}
    fates = accept_all(take(lab.ssh, [old]), tmp_path)
    assert fates.declared.firewall == ("22/tcp", "443/tcp", f"all from {old.address}")
    apply_firewall(lab.ssh, new, with_fates(lab, fates).config)
    assert compare(lab) == {}
    lab.sh(new, "systemctl restart nftables; systemctl is-system-running --wait; sleep 1")
    assert compare(lab) == {}


def test_a_firewall_without_the_control_machine_is_not_applied(lab: Lab):
    fates = InventoryConfig(declared={"firewall": [f"all from {lab.hosts[0].address}"]})
    with pytest.raises(ConfigError, match="would lock onebaton out"):
        apply_firewall(lab.ssh, lab.hosts[1], with_fates(lab, fates).config)


def test_a_rehearsals_node_has_the_crontab_but_no_cron_and_no_way_out(lab: Lab):
    (old, new), frontends = lab.hosts, with_fates(lab, FATES)
    node, key = replace(new, identity="1"), lab.sh(new, "cat /etc/ssh/ssh_host_ed25519_key.pub")
    lab.put(old, CRONTAB, JOBS, "600")
    lab.put(old, "/etc/systemd/system/own.timer", TIMER)
    states = "systemctl is-active cron own.timer logrotate.timer"
    with lab.as_user("root", lambda _: " ".join(key.split()[:2])) as ssh:
        parts = ssh, frontends.config, lab.reporter, SystemClock()
        SshJobs(*parts).stop(node, old)
        frontends.configuration.apply_inventory([old], [new])
        assert lab.sh(new, states).split() == ["inactive", "inactive", "active"]
        SshJobs(*parts).start(node)
        assert lab.sh(new, states).split() == ["active"] * 3
        NodeIsolation(*parts).isolate(node, old.address)
        assert SshJobs(*parts).stop(node, old)
    lab.sh(new, "systemctl restart cron own.timer")
    assert lab.sh(new, states).split() == ["inactive", "inactive", "active"]
    assert lab.sh(new, f"cat {CRONTAB}") == JOBS.strip()
    assert "refused" in lab.sh(new, f"exec 2>&1; : < /dev/tcp/{old.address}/22", check=False)


def test_an_adopted_machine_stops_only_what_the_nodes_have_taken_over(lab: Lab):
    old, new = lab.hosts
    jobs = SshJobs(lab.ssh, with_fates(lab, FATES).config, lab.reporter, SystemClock())
    lab.put(old, "/etc/cron.daily/own", "#!/bin/sh\n", "755")
    lab.sh(old, f"echo '@yearly true' >> {CRONTAB}; echo '@yearly root true' >> /etc/crontab")
    lab.sh(old, "systemctl enable --now own.timer")
    listing = f"""grep -h '^[0-9*@]' {CRONTAB} /etc/crontab; run-parts --test /etc/cron.daily
        systemctl list-units --plain --state active '*.timer' | cut -d ' ' -f 1 | grep timer"""
    before = lab.sh(old, listing)
    *moving, staying = describe_jobs({old: jobs.list_jobs(old)}, FATES)
    names = {line.split()[0] for line in moving}
    assert names == {CRONTAB, "/etc/crontab", "/etc/cron.daily/own", "own.timer"}
    assert "logrotate.timer" in staying
    assert [jobs.stop(old, new) for _ in range(2)] == [True, False]
    stopped = {*before.splitlines()} - {*lab.sh(old, listing).splitlines()}
    assert stopped == {*JOBS.splitlines(), "@yearly root true", "/etc/cron.daily/own", "own.timer"}
    assert JOBS.encode() in read_paths(lab.ssh, [old], [CRONTAB], bool)
    jobs.start(old)
    assert lab.sh(old, listing) == before
