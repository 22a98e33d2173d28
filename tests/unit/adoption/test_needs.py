"""A file is kept only with what it needs. ``tests/integration/test_needs.py`` reads real files."""

import re
from dataclasses import replace

import pytest
from tests.cases import read_case
from tests.unit.adoption.test_draft import found, printed
from tests.unit.adoption.test_inventory import Machine
from tests.unit.adoption.test_services import with_fates, with_service

from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.inventory import without_fate

UNIT = "/etc/systemd/system/report.service"


def list_decisions(machine: Machine, tmp_path) -> dict[str, str]:
    seen = replace(found(tmp_path, printed()), inventory=machine.inventory)
    return {p.value: p.question for p in describe(seen, "kvm", tmp_path).proposals if p.question}


@pytest.mark.parametrize(
    ("package", "path", "decisions"),
    [
        ("", "/usr/local/bin/report", []),
        ("jq", "/usr/bin/jq", []),
        ("", "/srv", []),
        ("", "/mnt/nas/report.sh", []),
        ("", "/root/report.sh", ["/root/report.sh"]),
        ("agent", "/usr/bin/agent", ["reference:/usr/bin/agent"]),
    ],
)
def test_what_a_kept_unit_needs_is_provided_or_a_decision(tmp_path, package, path, decisions):
    machine = with_service("agent", "/etc/agent")
    machine.package("jq")
    machine.add("mount", "/mnt/nas", "nfs", "nas:/one", "rw")
    machine.file("/usr/local/bin/report")
    machine.unit("report.service")
    machine.need(UNIT, path, package)
    assert [
        name for name, why in list_decisions(machine, tmp_path).items() if UNIT in why
    ] == decisions
    left = without_fate(machine.inventory, with_fates(dropped=("unit:report.service",)))
    assert not any(UNIT in item.what for item in left)


def test_the_certificate_of_ubuntus_certbot_is_named_and_then_proposed(tmp_path):
    machine, site = with_service("certbot", "/etc/letsencrypt", "ubuntu"), "/etc/nginx/cloud.conf"
    machine.package("nginx", "/etc/nginx")
    machine.file(site)
    files = re.findall(r"/etc/letsencrypt[^;]+", read_case("certbot-on-ubuntu/cloud.conf"))
    for path in files:
        machine.file(path)
        machine.need(site, path)
    assert site in list_decisions(machine, tmp_path)[f"reference:{files[0]}"]
    config = with_fates(baked=("package:certbot", site), dropped=("package:ubuntu/*",))
    proposed = {item.id: item.fate for item in without_fate(machine.inventory, config)}
    assert [proposed[path] for path in files] == ["carried"] * 2


def test_a_site_of_apache_on_almalinux_and_its_port_are_decisions(tmp_path):
    machine, site = Machine(), "/etc/httpd/conf.d/cloud.conf"
    machine.records[0] = ("system", "almalinux", "9")
    machine.package("httpd", "/etc/httpd", "/etc/httpd/conf.d")
    machine.unit("httpd.service", "httpd")
    machine.file(site)
    port = re.search(r"\*:(\d+)", read_case("apache-on-almalinux/cloud.conf"))[1]
    machine.add("port", port, "*", "httpd.service")
    decisions = list_decisions(machine, tmp_path)
    assert "package:apache2" in decisions.pop("package:httpd")
    assert "/etc/apache2/sites-enabled" in decisions.pop(site)
    assert "declared.ports" in decisions.pop("port:443")
    assert decisions == {}


@pytest.mark.parametrize(
    ("system", "package", "decision"),
    [
        ("ubuntu", "python3-requests", "package:python3-requests"),
        ("almalinux", "python3-PyMySQL", "package:python3-pymysql"),
        ("almalinux", "python3-libs", None),
    ],
)
def test_the_module_of_a_hook_is_named_before_the_bake(tmp_path, system, package, decision):
    machine, hook = Machine(), "/var/lib/one/remotes/hooks/billing.py"
    machine.records[0] = ("system", system, "9")
    machine.add("need", "hook:billing", hook, "library", "x", "/usr/lib/x.py", "f", "9", package)
    named = [name for name, why in list_decisions(machine, tmp_path).items() if hook in why]
    assert named == ([decision] if decision else [])
    if decision:
        left = without_fate(machine.inventory, with_fates(baked=(decision,)))
        assert not any(hook in item.what for item in left)


def test_a_file_that_an_object_needs_is_not_dropped_by_a_pattern():
    machine, path = Machine(), "/etc/motd.guest"
    for name in (path, "/etc/motd.other"):
        machine.file(name)
    machine.add("need", "objects", "template 3", "path", path, path, "f", "10", "")
    assert (machine.fates[path], machine.fates["/etc/motd.other"]) == ("carried", "dropped")
    (left,) = without_fate(machine.inventory, with_fates(dropped=("/etc/motd*",)))
    assert (left.id, left.what) == (f"reference:{path}", "needed by template 3")
