"""What kept files refer to: the forecast of ``adopt``, and the check of a new node."""

from collections.abc import Iterator
from xml.etree.ElementTree import fromstring, tostring

import pytest
from tests.cases import read_case
from tests.integration.frontend_lab import Lab, front_ends
from tests.integration.test_inventory import KEEP_CONFIGURATION, accept_all, with_fates

from onebaton.checks.cloud.checks import find_failures, passed
from onebaton.checks.cloud.probe import Probe, Targets
from onebaton.core.config.inventory import InventoryConfig
from onebaton.machines.node.database.mariadb import NodeDatabase, literal
from onebaton.machines.node_files.changes import IMAGE_ARCHIVE
from onebaton.upgrade.adoption.inventory import take, without_fate
from onebaton.upgrade.adoption.proposal import fetch_baked

pytestmark = pytest.mark.integration

CRONTAB, SITE, DUMP = "/var/spool/cron/crontabs/root", "/etc/web/cloud.conf", "/etc/cron.daily/dump"
KEPT = {
    CRONTAB: read_case("cron-script-left-behind/crontab"),
    SITE: read_case("proxy-to-removed-sunstone/cloud.conf"),
    DUMP: read_case("dump-job-loses-its-login/dump-cloud"),
    "/etc/systemd/system/usage.service": "[Service]\nUser=billing\nExecStart=/opt/usage.py\n",
    "/opt/usage.py": "#!/usr/bin/python3\nimport os, tariffs\nopen('/tmp/ran', 'w')\n",
    "/etc/cron.d/sync": "@daily root flock -n /run/lock/s own-tool && curl http://peer.test:22/\n"
    "# @daily root /root/bin/unused\n@daily root gone /srv/reports/next.csv >> /var/log/sync.log\n",
}
POOLS = ("host_pool", "datastore_pool", "marketplace_pool", "image_pool", "hook_pool")
OF_OLD_MACHINE = """
    install -D /bin/true /root/bin/monthly-usage; install /bin/true /root/bin/unused
    install /bin/true /usr/bin/own-tool; touch /var/log/sync.log /root/ca.pem
    install -D /dev/null /srv/dumps/cloud.sql; mkdir /srv/reports; useradd --system billing
    echo "open('/tmp/ran', 'w')" > /usr/lib/python3/dist-packages/tariffs.py
    echo '127.0.0.1 peer.test' >> /etc/hosts
    echo 'DB = [ USER = "oneadmin", PASSWD = "made-up-one" ]' > /etc/one/oned.conf
    mariadb -e 'CREATE USER nightly@localhost, oneadmin@localhost; CREATE DATABASE opennebula;
        CREATE DATABASE wiki; CREATE TABLE wiki.page (id INT)'
    systemd-run --socket-property ListenStream=127.0.0.1:9869 true"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("needs"), 2) as lab:
        for host in lab.hosts:
            lab.put(host, "/etc/one/auth/own.conf", ":ca_file: /root/ca.pem\n")
            for path, text in KEPT.items():
                lab.put(host, path, text, "755")
        lab.sh(lab.hosts[0], OF_OLD_MACHINE)
        yield lab
        assert lab.sh(lab.hosts[0], "find /tmp -name ran") == ""


def test_what_new_nodes_would_lack_is_a_decision_before_the_bake(lab: Lab, tmp_path):
    found = take(lab.ssh, lab.hosts[:1])
    assert (found.unread, "made-up" in repr(found)) == ({}, False)
    of_database = {item.id for item in found.items if item.id.startswith("database") and item.doubt}
    assert of_database == {"database-user:nightly", "database:wiki"}
    config = with_fates(lab, accept_all(found, tmp_path)).config
    config = config.model_copy(
        update={"image": config.image.model_copy(update={"version": "7.4.0"})}
    )
    fetch_baked(lab.ssh, lab.hosts[:1], found.items, config.fates.baked, tmp_path)
    unmet = {item.id: item for item in without_fate(found, config)}
    assert {name: (item.fate, item.what.split()[-1]) for name, item in unmet.items()} == {
        "/root/bin/monthly-usage": ("carried", CRONTAB),
        "/root/ca.pem": ("carried", "/etc/one/auth/own.conf"),
        "reference:/srv/reports": ("dropped", "/etc/cron.d/sync"),
        "reference:/srv/dumps": ("dropped", CRONTAB),
        "reference:port:9869": ("dropped", SITE),
        "reference:port:29876": ("dropped", SITE),
        "database-password:oned": ("dropped", DUMP),
    }
    assert "2616" in unmet["reference:port:9869"].doubt
    assert "database.password" in unmet["database-password:oned"].doubt
    (tmp_path / SITE[1:]).write_text(KEPT[SITE].replace("9869", "2616"))
    assert unmet.keys() - {item.id for item in without_fate(found, config)} == {
        "reference:port:9869"
    }


def test_a_node_follows_only_the_settings_that_its_image_lacks(lab: Lab):
    node, conf = lab.hosts[1], "/etc/one/auth/own.conf"
    lab.sh(node, f"{KEEP_CONFIGURATION}; echo ':key: /root/key.pem' >> {conf}")
    found = Probe(lab.ssh, lab.frontends.config).check_local(
        node, Targets({}, (), (), (), {}, {}, {}), ()
    )
    lab.sh(node, f"rm {IMAGE_ARCHIVE}")
    assert {item for item, _ in found} == {"reference:/root/key.pem", "reference:/root"}


def test_what_resolves_only_on_the_old_front_end_is_a_failure(lab: Lab):
    probe = Probe(lab.ssh, with_fates(lab, InventoryConfig(carried=(*KEPT,))).config)
    targets = Targets({}, (), (), (), {}, {}, {"usage": "/opt/usage.py"})
    before, now = (probe.check_local(host, targets, ()) for host in lab.hosts)
    failures = find_failures("new", now, passed(before))
    assert {one.id: one.evidence.split()[-1] for one in failures} == {
        "reference:/root/bin/monthly-usage": CRONTAB,
        "reference:/srv/reports": "/etc/cron.d/sync",
        "reference:/srv/dumps": CRONTAB,
        "reference:/root/ca.pem": "/etc/one/auth/own.conf",
        "reference:port:9869": SITE,
        "reference:user:billing": "/etc/systemd/system/usage.service",
        "reference:library:tariffs": "/opt/usage.py",
        "reference:own-tool": "/etc/cron.d/sync",
        "reference:service:peer.test:22": "/etc/cron.d/sync",
        "database-user:nightly": DUMP,
        "hook:usage": "library:tariffs",
    }


def test_a_context_file_is_proposed_and_a_node_without_it_fails(lab: Lab, tmp_path):
    old, node = lab.hosts
    cloud = fromstring(read_case("context-files-left-behind/cloud.xml"))
    vm, template = (tostring(cloud.find(tag), encoding="unicode") for tag in ("VM", "VMTEMPLATE"))
    role = r'"CONTEXT = [ FILES = \"/var/tmp/a.key:id /srv/gone\" ]\n"'
    ended = vm.replace("first-boot", "of-an-ended-vm")
    with NodeDatabase(lab.ssh, old, "opennebula").session(timeout_s=60) as session:
        for table in (*POOLS, "vm_pool", "template_pool", "document_pool"):
            columns = "oid INT, name TEXT, body TEXT, cid INT, state INT, type INT"
            session.change(f"CREATE TABLE {table} ({columns})", what=table)
        for table, oid, body, number in (
            ("vm_pool", 7, vm, 3),
            ("vm_pool", 8, ended, 6),
            ("template_pool", 0, template, 0),
            ("document_pool", 4, role, 101),
        ):
            row = f"{oid}, '', {literal(body)}, 0, {number}, {number}"
            session.change(f"INSERT INTO {table} VALUES ({row})", what=table)  # noqa: S608 - constants
    for path in ("/srv/context/first-boot.sh", "/srv/context/of-an-ended-vm.sh", "/var/tmp/a.key"):
        lab.put(old, path, "echo\n")

    found = take(lab.ssh, [old])
    unmet = without_fate(found, with_fates(lab, accept_all(found, tmp_path)).config)
    proposed = {item.id: (item.fate, item.what) for item in unmet}
    assert proposed["/srv/context/first-boot.sh"] == ("carried", "needed by the VM 7")
    assert len([name for name in proposed if "context" in name or "a.key" in name]) == 2
    probe = Probe(lab.ssh, lab.frontends.config)
    before, now = (probe.check_local(host, probe.read_targets(old), ()) for host in (old, node))
    assert {one.id for one in find_failures("new", now, passed(before))} >= {
        "reference:/srv/context/first-boot.sh",
        "reference:/var/tmp/a.key",
    }


def test_a_driver_or_network_hook_has_to_load_on_the_new_release(lab: Lab):
    old, node = lab.hosts
    remotes, ruby = "/var/lib/one/remotes", "#!/usr/bin/env ruby\nopen('/tmp/ran', 'w')\n"
    own = {
        "vnm/bridge/pre.d/old-hook": f"{ruby}require 'json'\nrequire_relative '../../command'\n",
        "vnm/bridge/pre.d/with-path": f"{ruby}$: << __dir__ + '/../..'\nrequire 'command'\n",
        "tm/acme/clone": '#!/bin/bash\n. "$(dirname "$0")/../removed.sh"\n',
        "auth/acme/authenticate": "#!/bin/sh\nown-tool\n",
    }
    for host in lab.hosts:
        lab.install(host, "ruby")
        for path, text in own.items():
            lab.put(host, f"{remotes}/{path}", text, "755")
    lab.put(old, f"{remotes}/vnm/command.rb", "require 'open3'\n")
    lab.put(old, f"{remotes}/tm/removed.sh", "")
    lab.put(node, f"{remotes}/vnm/command.rb", "require 'open3'\nrequire 'DriverLogger'\n")
    lab.put(node, f"{remotes}/DriverLogger.rb", "")

    probe = Probe(lab.ssh, lab.frontends.config)
    targets = probe.read_targets(old)
    assert {*targets.drivers} == {f"{remotes}/{path}" for path in own}
    before, now = (probe.check_local(host, targets, ()) for host in lab.hosts)
    failures = {one.id: one.evidence for one in find_failures("new", now, passed(before))}
    assert {name: why for name, why in failures.items() if name.startswith("driver:")} == {
        "driver:vnm/bridge/pre.d/old-hook": "vnm/command.rb cannot load DriverLogger",
        "driver:tm/acme/clone": "there is no removed.sh",
    }
    assert "authenticate" in failures["reference:own-tool"]
