"""The inventory on real machines: one is changed as operators do, and the other gets the changes.

The tests run in their order. The last ones turn the first machine into one with an rpm database.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from tests.integration.frontend_lab import Lab, front_ends

from onebaton.checks.cloud.checks import find_failures, passed
from onebaton.checks.cloud.probe import Probe, Targets
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.config.yaml_file import YamlFile
from onebaton.core.model.node import SshTarget
from onebaton.machines.frontends import SshFrontEnds
from onebaton.machines.node.service.oned_log import read_logs
from onebaton.machines.node_files.changes import IMAGE_ARCHIVE
from onebaton.upgrade.adoption import proposal
from onebaton.upgrade.adoption.inventory import Inventory, review, take
from onebaton.upgrade.adoption.scan import scan

pytestmark = pytest.mark.integration

SCRIPTS = Path(__file__).parent / "scripts"
KEEP_CONFIGURATION = (
    f"mkdir -p /usr/share/onebaton; tar -C / -czf {IMAGE_ARCHIVE} etc/one var/lib/one/remotes"
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("inventory"), 2) as lab:
        lab.sh(lab.hosts[1], KEEP_CONFIGURATION)
        yield lab


@pytest.fixture(scope="module")
def old(lab: Lab) -> SshTarget:
    host = lab.hosts[0]
    lab.ssh.run(host, KEEP_CONFIGURATION, timeout_s=60, what="keeping the files")
    run_script(lab, host, "customise.sh")
    return host


@pytest.fixture(scope="module")
def new(lab: Lab) -> SshTarget:
    return lab.hosts[1]


@pytest.fixture(scope="module")
def inventory(lab: Lab, old: SshTarget) -> Inventory:
    return take(lab.ssh, [old])


def run_script(lab: Lab, host: SshTarget, name: str) -> None:
    lab.ssh.run(host, (SCRIPTS / name).read_text(), timeout_s=600, what=name)


def accept_all(found: Inventory, directory: Path) -> InventoryConfig:
    """The proposed section with every decision accepted, as it is read from its text."""
    text = re.sub(r"(?m)^( +)# - ", r"\1- ", proposal.render(proposal.propose(found.items)))
    file = directory / "section.yaml"
    file.write_text(text)
    section = YamlFile(file, {}, "").read()["inventory"]
    return InventoryConfig.model_validate({**section, "directory": str(directory)})


def with_fates(lab: Lab, fates: InventoryConfig) -> SshFrontEnds:
    config = lab.frontends.config.model_copy(update={"inventory": fates})
    return replace(lab.frontends, config=config)


def fates_of(found: Inventory) -> dict[str, str]:
    """The proposed fate of each entry, with a question mark if it needs a decision."""
    return {item.name: item.fate + "?" * bool(item.doubt) for item in found.items}


def test_each_thing_that_was_added_gets_a_fate(inventory):
    assert inventory.unread == {}
    expected = {
        "/etc/cron.d/one-purge": "baked",
        "/etc/cron.d/with a blank and ${DOLLAR}": "baked",
        "/etc/cron.d/report": "carried",  # it holds a password
        "/etc/ceph": "carried",
        "/etc/logrotate.conf": "baked",
        "removed:/etc/cron.daily/logrotate": "baked",
        "/etc/ssh/sshd_config.d/own.conf": "baked?",
        "/etc/systemd/system/tides.timer": "baked",
        "/usr/local/bin/report": "baked",
        "/usr/local/share/ca-certificates/own.crt": "baked",
        "/etc/ssl/site.pem": "carried",
        "/opt/large": "dropped?",
        "/var/lib/one/groups.yaml": "carried",
        "/var/lib/one/datastores/1": "declared",
        "/var/spool/cron/crontabs/oneadmin": "carried",
        "unit:tides.timer": "baked?",
        "user:backups": "baked?",
        "host:hyper1": "declared",
        "nameserver:192.0.2.53": "declared",
        "search:cloud.example": "declared",
        "time-server:ntp.cloud.example": "declared",
        "route:198.51.100.0/24": "declared",
        "interface:storage": "declared?",
        "mount:/mnt/shared disks": "declared",
        "mount:/mnt/windows": "declared?",
        "port:9999": "dropped?",
    }
    found = fates_of(inventory)
    assert {name: found.get(name) for name in expected} == expected
    assert {name for name, fate in found.items() if "?" in fate} <= expected.keys()


def test_no_secret_is_in_the_section_or_among_the_copied_files(lab, old, inventory, tmp_path):
    fates = accept_all(inventory, tmp_path)
    proposal.fetch_baked(lab.ssh, [old], inventory.items, [*fates.baked, "/etc/ceph"], tmp_path)
    assert (tmp_path / "usr/local/bin/report").stat().st_mode & 0o100
    texts = [file.read_text() for file in tmp_path.rglob("*") if file.is_file()]
    assert "made-up" not in "".join([*texts, repr(inventory), fates.model_dump_json()])


def test_the_proposal_leaves_nothing_without_a_fate(lab, old, inventory, tmp_path):
    fates = accept_all(inventory, tmp_path)
    config = with_fates(lab, fates).config
    assert (
        "there is no"
        in {one.item: one.problem for one in review(inventory, config)}["/usr/local/bin/report"]
    )
    proposal.fetch_baked(lab.ssh, [old], inventory.items, fates.baked, tmp_path)
    assert review(inventory, config) == ()
    (tmp_path / "usr/local/bin/report").write_text("another")
    assert [(one.item, one.is_lost) for one in review(inventory, config)] == [
        ("/usr/local/bin/report", False)
    ]


def test_datastores_are_not_searched(lab, old):
    before = scan(lab.ssh, old, "opennebula")
    lab.sh(old, "cd /var/lib/one/datastores; mkdir 7; cd 7; seq 20000 | xargs touch")
    after = scan(lab.ssh, old, "opennebula")
    lab.sh(old, "rm -r /var/lib/one/datastores/7")
    assert after.entries == before.entries


def test_carried_and_declared_items_arrive(lab, old, new, inventory, tmp_path):
    fates = accept_all(inventory, tmp_path)
    # Only its name is that of a file system on a network.
    mounts = tuple(one for one in fates.declared.mounts if one.type == "tmpfs")
    fates = fates.model_copy(
        update={"declared": fates.declared.model_copy(update={"mounts": mounts})}
    )
    look = """stat -c '%U:%G %a %n' /etc/ceph/* /var/lib/one/groups.yaml /var/spool/cron/crontabs/*
        cat /etc/ceph/* /var/lib/one/groups.yaml /etc/cron.d/report
        readlink /var/lib/one/datastores/1; findmnt -n -o SOURCE '/mnt/shared disks'
        getent hosts hyper1; ip route show 198.51.100.0/24"""
    for _ in range(2):
        with_fates(lab, fates).configuration.apply_inventory([old], [new])
        assert lab.sh(new, look) == lab.sh(old, look)
        assert lab.sh(new, "grep -c hyper1 /etc/hosts; grep -c shared /etc/fstab") == "1\n1"
    resolver = lab.sh(new, "cat /etc/resolv.conf")
    assert "nameserver 192.0.2.53" in resolver
    assert "cloud.example" in resolver
    assert "NTP=ntp.cloud.example" in lab.sh(new, "cat /etc/systemd/timesyncd.conf.d/*")
    assert lab.sh(new, "test -e /usr/local/bin/report || echo only baked") == "only baked"
    # A reboot loses the routes, and a platform may write the other files again.
    lab.sh(new, "ip route del 198.51.100.0/24; echo > /etc/hosts")
    lab.sh(new, "systemctl daemon-reload; systemctl start onebaton-declared.service")
    assert lab.sh(new, look) == lab.sh(old, look)


def test_hooks_their_programs_and_ldap_are_compared(lab, old, new):
    probe = Probe(lab.ssh, lab.frontends.config)
    hooks = {"billing": "billing.sh", "tcl": "/usr/local/bin/in-tcl arg", "gone": "nowhere.sh"}
    targets = Targets({}, (), (), (), {}, {}, hooks)
    lab.frontends.configuration.inherit_configuration(old, [new], accepted=("/etc/fstab",))
    lab.sh(
        new, "printf '#!/usr/bin/env own-tcl\\n' > /usr/local/bin/in-tcl; chmod +x /usr/local/bin/*"
    )
    lab.sh(new, "rm /var/lib/one/groups.yaml")
    before, now = (probe.check_local(host, targets, ()) for host in (old, new))
    found = {one.id: one.evidence for one in find_failures("new", now, passed(before))}
    assert "Connection refused" in found.pop("ldap:127.0.0.1")
    assert found == {
        "hook:billing": "there is no report",
        "hook:tcl": "there is no own-tcl",
        "/var/lib/one/groups.yaml": "ldap_auth.conf names this group map",
    }


def test_links_and_settings_of_opennebula_arrive_but_not_one_servers_name(lab, new):
    links = "cd /var/lib/one/remotes; readlink auth/default vmm/tweaks.d/boot.py"
    assert lab.sh(new, links).split() == [
        "/var/lib/one/remotes/auth/ldap",
        "../tweaks.available/boot.py",
    ]
    lab.frontends.configuration.configure(new, server_id=0, election_timeout_ms=5000)
    conf = lab.sh(new, "grep -E 'HOSTNAME|CONNECTIONS|LOG_PURGE|ENCODING' /etc/one/oned.conf")
    assert re.findall(r'^ *(\w+) *= *"?([\w.]+)', conf, re.MULTILINE) == [
        ("ENCODING", "utf8mb4"),
        ("CONNECTIONS", "80"),
        ("LOG_PURGE_TIMEOUT", "600"),
        ("HOSTNAME", new.address),
    ]


def test_the_log_is_read_from_the_journal_if_oned_writes_no_file(lab, old):
    warnings: list[str] = []
    assert list(read_logs(lab.ssh, [old], warn=warnings.append)) == []
    assert [warning.partition(":")[0] for warning in warnings] == [f"no log of {old.name}"]
    run_script(lab, old, "log_to_syslog.sh")
    found = read_logs(lab.ssh, [old], since=1.0, errors=True, warn=warnings.append)
    assert [line.text for line in found] == ["[Z0][ONE][E]: it failed"]


def test_a_front_end_with_rpm_is_inventoried_and_its_changes_arrive(lab, old, new, tmp_path):
    run_script(lab, old, "become_rpm.sh")
    found = take(lab.ssh, [old])
    assert found.unread == {}
    expected = {
        "package:opennebula": "baked",
        "package:cron": "baked",
        "unit:cron.service": "baked",
        "package:zabbix-agent": "dropped?",
        "package:almalinux/*": "dropped?",
        "/etc/cron.d/added-later": "baked",
        "package:setup": "dropped?",  # it has the changed /etc/logrotate.conf
        "/var/spool/cron/crontabs/root": "carried",
        "/usr/local/share/ca-certificates/office.pem.crt": "baked",
        "mount:/mnt/shared disks": "declared",
    }
    fates = fates_of(found)
    assert {name: fates.get(name) for name in expected} == expected
    assert "/etc/cron.d/one-purge" not in fates, "a package has it now"
    section = accept_all(found, tmp_path)
    copied = proposal.fetch_baked(lab.ssh, [old], found.items, section.baked, tmp_path)
    assert (tmp_path / "etc/cron.d/added-later").read_text() == "@daily root true\n"
    # These machines are not baked, so the certificate is carried instead.
    frontends = with_fates(lab, InventoryConfig(carried=(*section.carried, *copied)))
    frontends.configuration.apply_inventory([old], [new])
    frontends.configuration.inherit_configuration(old, [new], accepted=())
    assert lab.sh(new, "cat /var/spool/cron/crontabs/root") == "@daily true"
    assert lab.sh(new, "openssl verify /usr/local/share/ca-certificates/office.pem.crt").endswith(
        "OK"
    )
    assert "COST_CENTRE" in lab.sh(new, "cat /etc/one/oned.conf.onebaton-dist")
