"""The scripts that read an old front-end's storage, pools and SQLite file, on a directory tree."""
# ruff: noqa: S608 - the test's own values

import os
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from tests.cases import read_case

from onebaton.core import shell
from onebaton.machines.node_files.references import parse_references

pytestmark = pytest.mark.integration

ADDRESS, VIP = "192.0.2.10", "192.0.2.100"
POOL = "oid INTEGER PRIMARY KEY, name VARCHAR(128), body MEDIUMTEXT"
SCHEMA = f"""
CREATE TABLE host_pool ({POOL}, state INTEGER, cid INTEGER);
CREATE TABLE vm_pool ({POOL}, state INTEGER);
CREATE TABLE image_pool ({POOL}, uid INTEGER, UNIQUE(name, uid));
CREATE TABLE datastore_pool ({POOL});
CREATE TABLE marketplace_pool ({POOL});
CREATE TABLE marketplaceapp_pool ({POOL});
CREATE TABLE template_pool ({POOL});
"""
#: The directories of a front-end that these scripts read.
PLACES = ("/var/lib/one/", "/etc/one", "/etc/hosts", "/var/local/")


class FrontEnd:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.write("/etc/one/oned.conf", 'DB = [ BACKEND = "sqlite" ]\n')
        self.write("/etc/hosts", f"127.0.0.1 localhost\n{ADDRESS} one.example one\n")
        self.provide("runuser", 'shift 3; exec "$@"')
        self.provide("ip", f"echo '2: eth0 inet {ADDRESS}/24'")
        self.provide("findmnt", "echo ext4 / /")
        self.provide("ss", "true")
        (root / "var/lib/one").mkdir(parents=True)
        self.execute(SCHEMA)

    def write(self, path: str, text: str = "data") -> Path:
        file = self.root / path[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def provide(self, program: str, text: str) -> None:
        self.write(f"/bin/{program}", f"#!/bin/sh\n{text}\n").chmod(0o755)

    def _moved(self, text: str) -> str:
        for place in PLACES:
            text = text.replace(place, f"{self.root}{place}")
        return text

    def execute(self, statements: str) -> None:
        with closing(sqlite3.connect(self.root / "var/lib/one/one.db")) as database:
            database.executescript(self._moved(statements))

    def run(self, name: str, then: str = "", **parameters: object) -> str:
        script = self._moved(shell.script(name, **parameters))
        # Whichever file system holds the test.
        script = script.replace("own=(-false)", "own=(-true)") + then
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            input="",
            env={"PATH": f"{self.root}/bin:{os.environ['PATH']}", "LC_ALL": "C"},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.replace(str(self.root), "")

    def storage(self) -> tuple[list[str], list[str]]:
        """The directories that new nodes would lack, and the objects bound to the machine."""
        output = self.run(
            "zone/localfiles/find_own.sh",
            'local_datastores; echo "${bound[*]-}"',
            database="opennebula",
        )
        *directories, bound = output.splitlines()
        return directories, bound.split()

    def references(self) -> dict[str, tuple[str, bool]]:
        """The target of each, and whether the rollout moves it."""
        names = f"{ADDRESS} one one.example"
        output = self.run("machines/node_files/references.sh", names=names, database="opennebula")
        return {one.what: (one.target, not one.remedy) for one in parse_references(output, VIP)}

    def misfits(self) -> list[list[str]]:
        output = self.run("machines/node/inspection/check_sqlite.sh", limit=20)
        return [line.split("\t")[1:4] for line in output.splitlines()]


@pytest.fixture
def front_end(tmp_path: Path) -> FrontEnd:
    return FrontEnd(tmp_path)


def test_a_marketplace_on_the_front_end_is_found_with_its_address(front_end):
    front_end.execute(read_case("marketplace-on-front-end/input.sql"))
    front_end.write("/var/local/appliances/3f2a")
    assert front_end.storage() == (["/var/local/appliances"], [])
    assert front_end.references() == {
        "BASE_URL of marketplace 100": (ADDRESS, False),
        "SOURCE of marketplaceapp 0": (ADDRESS, False),
    }
    bridge = "<BRIDGE_LIST>web.example</BRIDGE_LIST><PUBLIC_DIR>"
    front_end.execute(
        f"UPDATE marketplace_pool SET body = REPLACE(body, '<PUBLIC_DIR>', '{bridge}')"
    )
    assert front_end.storage() == ([], [])


@pytest.mark.parametrize(("zone_id", "expected"), [(100, ["/var/local/appliances"]), (101, [])])
def test_only_a_marketplace_of_its_own_zone_is_on_the_front_end(front_end, zone_id, expected):
    conf = f'DB = [ BACKEND = "sqlite" ]\nFEDERATION = [ MODE = "SLAVE",\n ZONE_ID = {zone_id} ]\n'
    front_end.write("/etc/one/oned.conf", conf)
    front_end.execute(read_case("marketplace-on-front-end/input.sql"))
    front_end.execute(
        "UPDATE marketplace_pool SET body = REPLACE(body, '</ID>', '</ID><ZONE_ID>100</ZONE_ID>');"
        "INSERT INTO marketplace_pool SELECT 101, 'second', body FROM marketplace_pool"
    )
    front_end.write("/var/local/appliances/3f2a")
    assert front_end.storage() == (expected, [])


@pytest.mark.parametrize(("kind", "is_local"), [("ext4", True), ("nfs4", False)])
def test_images_behind_a_link_are_local_if_its_target_is(front_end, kind, is_local):
    images = front_end.write("/srv/images/3f2a").parent
    (front_end.root / "var/lib/one/datastores").mkdir()
    (front_end.root / "var/lib/one/datastores/100").symlink_to(images)
    front_end.provide("findmnt", f"echo {kind} / /")
    assert front_end.storage() == (["/var/lib/one/datastores/100"] * is_local, [])


def test_the_datastores_of_minione_stay_with_its_hypervisor(front_end):
    front_end.execute(read_case("minione-host-localhost/input.sql"))
    for path in ("0/4/disk.0", "1/3f2a", "2/kernel"):
        front_end.write(f"/var/lib/one/datastores/{path}")
    files = ["/var/lib/one/datastores/2"]
    assert front_end.storage() == (files, ["host:0", "datastore:0", "datastore:1"])
    bridge = f"<TEMPLATE><BRIDGE_LIST>{ADDRESS}</BRIDGE_LIST></TEMPLATE><TYPE>"
    front_end.execute(f"""UPDATE host_pool SET name = '{ADDRESS}';
        UPDATE datastore_pool SET body = REPLACE(body, '<TYPE>', '{bridge}')""")
    assert front_end.storage() == (files, [])


def test_only_the_disks_of_its_own_vms_stay_in_a_datastore_that_is_not_shared(front_end):
    front_end.execute(read_case("minione-host-localhost/input.sql").replace("qcow2", "ssh"))
    front_end.write("/var/lib/one/datastores/0/4/disk.0")
    assert front_end.storage() == ([], ["host:0"])
    front_end.write("/var/lib/one/datastores/0/5/disk.0")  # of an undeployed VM
    assert front_end.storage() == (["/var/lib/one/datastores/0"], ["host:0"])


def test_every_name_of_the_front_end_is_found_and_no_other_word(front_end):
    front_end.write(
        "/etc/one/onegate-server.conf",
        f":host: {ADDRESS}\n# :x: {ADDRESS}\n:y: {ADDRESS}1\n:log: /var/log/one/x\n:z: http://one/\n",
    )
    rows = {
        "datastore": (100, "<RSYNC_HOST><![CDATA[localhost]]></RSYNC_HOST>"),
        "template": (700, "<DNS>ONE.example</DNS><LISTEN>localhost</LISTEN><OS>one two</OS>"),
    }
    for pool, (oid, body) in rows.items():
        front_end.execute(f"INSERT INTO {pool}_pool VALUES ({oid}, 'one', '<X>{body}</X>')")
    gate = f"<VM><ONEGATE_ENDPOINT>http://{ADDRESS}:5030</ONEGATE_ENDPOINT></VM>"
    values = ", ".join(f"({oid}, 'web', '{gate}', {3 if oid else 6})" for oid in range(301))
    front_end.execute(f"INSERT INTO vm_pool VALUES {values}")
    assert front_end.references() == {
        "host in /etc/one/onegate-server.conf:1": (ADDRESS, True),
        "z in /etc/one/onegate-server.conf:5": ("one", False),
        "RSYNC_HOST of datastore 100": ("localhost", False),
        "DNS of template 700": ("one.example", False),
        "ONEGATE_ENDPOINT of vm 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 290 more": (ADDRESS, False),
    }


def test_names_that_differ_in_a_trailing_blank_are_no_problem(front_end):
    front_end.execute(read_case("sqlite-names-with-trailing-blank/input.sql"))
    assert front_end.misfits() == []


@pytest.mark.parametrize(
    ("values", "column"),
    [
        ("CAST(X'5afc' AS TEXT), '', 0", "name"),
        ("'a', CAST(X'5afc' AS TEXT), 0", "body"),
        (f"'{'ü' * 129}', '', 0", "name"),
        ("'a', '', 2147483648", "uid"),
        ("'a', '', 'root'", "uid"),
        ("X'62', '', 0", "name"),
    ],
)
def test_a_value_that_mariadb_cannot_hold_is_named(front_end, values, column):
    rows = f"(1, 'b', '', 0), (2, '{'ü' * 128}', NULL, 0), (3, {values})"
    front_end.execute(f"INSERT INTO image_pool VALUES {rows}")
    assert front_end.misfits() == [["image_pool", "oid 3", column]]
