"""``onebaton adopt``: the draft for an existing zone."""

import base64
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

import pytest
from tests.cases import read_case

from onebaton.core.config.load import load
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.starter import render_short
from onebaton.core.errors import ConfigError
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference
from onebaton.core.model.zone import Server, Zone
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.draft import describe, platform_of
from onebaton.upgrade.adoption.foreign import Repository, parse, parse_sources
from onebaton.upgrade.adoption.inventory import Inventory
from onebaton.upgrade.adoption.solo import Solo
from onebaton.upgrade.adoption.survey import Access, ForeignZone, endpoint_of

CONF = """\
DB = [ BACKEND = "mysql", SERVER = "localhost", USER = "one", PASSWD = "", DB_NAME = "cloud" ]
PORT = 2633
FEDERATION = [ MODE = "STANDALONE", ZONE_ID = 0, SERVER_ID = 1 ]
RAFT = [ ELECTION_TIMEOUT_MS = 2500, BROADCAST_TIMEOUT_MS = 500, LOG_RETENTION = 500000 ]
RAFT_LEADER_HOOK = [ COMMAND = "raft/vip.sh",
  ARGUMENTS = "leader ens18 10.1.0.100/24 ens18 10.0.0.100/24" ]
"""
SOURCES = """\
deb http://deb.debian.org/debian bookworm main
# deb http://old.example.org/ x

deb [arch=amd64 signed-by=/etc/apt/keyrings/one.asc] https://example.org/opennebula/6.10 stable one

Types: deb
URIs: https://downloads.opennebula.io/repo/7.0/Debian/12
Suites: stable
Components: opennebula
Signed-By:
 -----BEGIN PGP PUBLIC KEY BLOCK-----
 .
 mQINBF
"""


def coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def printed(conf: str = CONF, **changes: str) -> str:
    """What ``foreign.sh`` prints on a machine."""
    values = {
        "system": "debian 12 bookworm",
        "virtualisation": "kvm",
        "version": "6.10.0",
        "config": coded(conf),
        "network": coded('NETWORK = [ ADDRESS = "0.0.0.0", MONITOR_ADDRESS = "10.1.0.100" ]'),
        "packages": "opennebula opennebula-common opennebula-flow opennebula-tools ",
        "addresses": "ens18,10.0.0.11/24 ens18,10.0.0.100/24 ",
        "gateway": "10.0.0.254",
        "nameservers": "10.0.0.3 ",
        "database_server": "10.11.6-MariaDB-0+deb12u1",
        "charset": "utf8mb4",
        "logins": "",
        "sources": coded(SOURCES),
        "keys": "",
        "mtus": "lo,65536 ens18,1500 ",
        "size": "4 7940 60 9",
    }
    return "".join(f"{key}={value}\n" for key, value in (values | changes).items())


FACTS = FrontEndFacts(
    oned_active=True,
    oned_masked=False,
    oned_enabled=True,
    holds_vip=True,
    server_id=0,
    package_version="6.10.0",
    database=None,
    schema=Schema("6.10.0", "6.10.0"),
    secret_digest=None,
    known_servers=frozenset(),
    disk_free_bytes=0,
)


def found(directory: Path, *machines: str, servers: int = 3) -> ForeignZone:
    zone = Zone(
        0,
        "OpenNebula Berlin",
        enabled=True,
        servers=tuple(
            Server(i, f"one{i}", f"http://10.0.0.{11 + i}:2633/RPC2") for i in range(servers)
        ),
    )
    texts = machines or (printed(),)
    return ForeignZone(
        access=Access(
            "http://10.0.0.100:2633/RPC2",
            "oneadmin",
            directory / "pw",
            "root",
            22,
            directory / "key",
        ),
        zone=zone,
        leader=zone.servers[0],
        machines={f"one{i}": parse(text) for i, text in enumerate(texts)},
        unread={},
        host=SshTarget("one0", "10.0.0.11"),
        all_facts={"one0": FACTS},
        free=tuple(IPv4Address(f"10.0.0.{n}") for n in range(14, 40)),
        inventory=Inventory((), {}),
    )


def written(directory: Path, draft: Draft) -> tuple[str, ClusterConfig]:
    """The file, and how it is read."""
    for name in ("pw", "key", "key.pub"):
        (directory / name).touch()
    (directory / "opennebula.asc").write_text("-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
    text = render_short(draft.title, draft.settings, draft.remarks, draft.missing)
    path = directory / "cluster.yaml"
    path.write_text(text)
    return text, load(path)


def test_the_file_describes_the_zone_and_marks_guesses(tmp_path):
    text, config = written(tmp_path, describe(found(tmp_path), "podman", tmp_path))
    zone = config.zone
    assert (zone.name, zone.size, zone.hook) == ("opennebula-berlin", 3, ())
    # The address that it was read through comes first, whatever the hook's order is.
    assert [vip.cidr for vip in zone.vips] == ["10.0.0.100/24", "10.1.0.100/24"]
    assert zone.monitored_at == "10.1.0.100"
    assert (config.oned.election_timeout_ms, config.oned.log_retention) == (2500, 500000)
    assert (config.database.name, config.database.user) == ("cloud", "one")
    assert config.image.packages == ("opennebula", "opennebula-flow")
    assert config.image.repository.url == "https://example.org/opennebula/6.10.0"
    assert str(config.network.subnet) == "10.0.0.0/24"
    assert [str(address) for address in config.network.generations.b] == [
        "10.0.0.17",
        "10.0.0.18",
        "10.0.0.19",
    ]
    guesses = (
        "OpenNebula calls the zone OpenNebula Berlin",
        "the old servers ens18",
        "nothing answers",
    )
    comments = " ".join(line.strip(" #") for line in text.splitlines())
    assert [guess for guess in guesses if guess not in comments] == []
    assert len(text.splitlines()) <= 55


def test_virtual_machines_get_the_gateway_and_the_name_servers_of_the_old_ones(tmp_path):
    (tmp_path / "module").mkdir()
    _, config = written(tmp_path, describe(found(tmp_path), "module", tmp_path))
    assert str(config.network.gateway) == "10.0.0.254"
    assert [str(one) for one in config.network.nameservers] == ["10.0.0.3"]


@pytest.mark.parametrize(
    ("virtualisation", "platform", "interface"),
    [
        *((machine, "kvm", "eth0") for machine in ("kvm", "vmware", "none", "")),
        ("amazon", "aws", "ens5"),
        ("podman", "podman", "eth0"),
        ("lxc", "module", "eth0"),
    ],
)
def test_the_platform_follows_from_the_old_machines(tmp_path, virtualisation, platform, interface):
    seen = found(tmp_path, printed(virtualisation=virtualisation))
    assert platform_of(seen.machine) == platform
    draft = describe(seen, platform, tmp_path)
    assert draft.settings["platform"]["kind"] == platform
    assert draft.settings["zone"]["vip"]["interface"] == interface
    assert draft.remarks["platform.hosts" if platform == "kvm" else "platform"].startswith("GUESS")


def test_a_hook_of_their_own_is_named(tmp_path):
    conf = CONF.replace("raft/vip.sh", "/opt/route").replace('0.0.100/24" ]', '0.0.100/24 -q" ]')
    _, config = written(tmp_path, describe(found(tmp_path, printed(conf)), "podman", tmp_path))
    assert config.zone.hook == ("/opt/route", "-q")


@pytest.mark.parametrize(
    ("conf", "changes", "loss"),
    [
        (CONF.replace("STANDALONE", "CACHE"), {}, "the federation (MODE CACHE)"),
        (CONF.replace("mysql", "sqlite"), {}, "the database in SQLite"),
        (CONF, {"topology_remote": "10.0.0.5:3306", "charset": ""}, "the database on 10.0.0.5"),
        (CONF.partition("RAFT_")[0], {}, "a virtual IP"),
        (CONF.replace("10.1.0.100/24", "fd00::1/64"), {}, "the virtual IPv6 address of one0"),
    ],
)
def test_what_cannot_be_carried_over_is_reported(tmp_path, conf, changes, loss):
    draft = describe(found(tmp_path, printed(conf, **changes)), "podman", tmp_path)
    (reported,) = draft.losses
    assert reported.startswith(loss)


def test_a_slave_is_recognised(tmp_path):
    master = "http://east.example.org:2633/RPC2"
    conf = CONF.replace('"STANDALONE"', f'"SLAVE", MASTER_ONED = "{master}"')
    seen = found(tmp_path, printed(conf))
    draft = describe(replace(seen, zone=replace(seen.zone, id=100)), "podman", tmp_path)
    zone = written(tmp_path, draft)[1].zone
    assert (zone.id, zone.role, zone.master_endpoint, draft.losses) == (100, "slave", master, [])


def test_a_machine_without_ssh_is_reported(tmp_path):
    seen = found(tmp_path, servers=1)
    draft = describe(replace(seen, unread={"one9": "no route"}), "podman", tmp_path)
    assert [loss.partition(":")[0] for loss in draft.losses] == [
        "the machine of one9, which ssh does not reach",
    ]


def test_a_front_end_without_raft_becomes_three_servers_with_a_new_virtual_ip(tmp_path):
    seen = found(tmp_path, printed('DB = [ BACKEND = "sqlite" ]'), servers=1)
    clients = Reference("clients on 10.0.0.77", "Point them at it.")
    solo = Solo(IPv4Address("10.0.0.11"), IPv4Interface("10.0.0.200/24"), False, (clients,))
    facts = {"one0": replace(FACTS, local_datastores=True)}
    seen = replace(seen, solo=solo, all_facts=facts, references=solo.references)
    draft = describe(seen, "podman", tmp_path)
    zone = written(tmp_path, draft)[1].zone
    assert (zone.size, zone.single_server, zone.vip.address) == (3, solo.address, solo.vip)
    assert {"zone.size", "zone.vip"} <= draft.remarks.keys()
    assert draft.losses == []
    assert [clients.what in note for note in draft.notes] == [False, True]


def test_on_another_distribution_the_vendors_packages_for_debian_are_guessed(tmp_path):
    seen = found(tmp_path, printed(system="ubuntu 22.04 jammy"))
    draft = describe(seen, "podman", tmp_path)
    _, config = written(tmp_path, draft)
    assert config.image.repository.url == "https://downloads.opennebula.io/repo/6.10.0/Debian/12"
    assert "ubuntu 22.04" in draft.remarks["image.repository"]


def test_sources_of_apt_in_both_formats():
    assert list(parse_sources(SOURCES)) == [
        Repository("http://deb.debian.org/debian", "bookworm", ("main",), ""),
        Repository(
            "https://example.org/opennebula/6.10", "stable", ("one",), "/etc/apt/keyrings/one.asc"
        ),
        Repository(
            "https://downloads.opennebula.io/repo/7.0/Debian/12",
            "stable",
            ("opennebula",),
            "-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmQINBF",
        ),
    ]


@pytest.mark.parametrize(
    ("given", "endpoint"),
    [
        ("10.0.0.100", "http://10.0.0.100:2633/RPC2"),
        ("one.example.org:80", "http://one.example.org:80/RPC2"),
        ("http://10.0.0.100:2633/RPC2", "http://10.0.0.100:2633/RPC2"),
    ],
)
def test_an_address_may_be_a_host_alone(given, endpoint):
    assert endpoint_of(given) == endpoint


@pytest.mark.parametrize(
    ("conf", "changes", "loss"),
    [
        (CONF, {"database_server": "8.0.36 for Linux (MySQL Community)"}, "the database in MySQL"),
        (CONF, {"charset": ""}, "the database, to which root cannot log in"),
        (CONF.replace("USER", 'ENCODING = "latin1", USER'), {}, "DB/ENCODING latin1"),
    ],
)
def test_a_database_that_cannot_be_copied_is_named(tmp_path, conf, changes, loss):
    (reported,) = describe(found(tmp_path, printed(conf, **changes)), "podman", tmp_path).losses
    assert reported.startswith(loss)


@pytest.mark.parametrize(
    ("source", "changes"),
    [
        ("deb https://LOGIN@{}/Debian/12 stable opennebula", {}),
        ("deb https://{}/Debian/12 stable opennebula", {"logins": "enterprise.opennebula.example"}),
        ("[one]\nbaseurl=https://LOGIN@{}/AlmaLinux/9/x86_64", {"system": "almalinux 9.4 "}),
    ],
)
def test_the_login_of_the_enterprise_repository_is_asked_for(tmp_path, source, changes):
    place = "enterprise.opennebula.example/repo/6.10"
    seen = found(tmp_path, printed(sources=coded(source.format(place)), **changes))
    draft = describe(seen, "podman", tmp_path)
    (tmp_path / "repository_login").touch()
    repository = written(tmp_path, draft)[1].image.repository
    assert repository.url == f"https://{place}.0/Debian/12"
    assert repository.login.file.name == "repository_login"
    assert ["image.repository.login" in loss for loss in draft.losses] == [True]


@pytest.mark.parametrize("platform", ["podman", "kvm"])
def test_the_virtual_ip_may_be_the_first_address_of_the_subnet(tmp_path, platform):
    given = dict(map(str.split, read_case("vip-first-of-subnet/addresses.txt").splitlines()))
    conf = CONF.replace("ens18 10.1.0.100/24 ens18 10.0.0.100/24", f"ens18 {given['vip']}")
    seen = found(tmp_path, printed(conf, gateway=given["gateway"]))
    text, config = written(tmp_path, describe(seen, platform, tmp_path))
    assert (config.zone.vips[0].cidr, str(config.network.gateway)) == (*given.values(),)
    (tmp_path / "cluster.yaml").write_text(text.replace(given["gateway"], "10.0.0.14"))
    with pytest.raises(ConfigError) as raised:
        load(tmp_path / "cluster.yaml")
    assert "10.0.0.14 is network.gateway" in " ".join(raised.value.details)


def test_images_on_one_follower_are_reported(tmp_path):
    local = replace(FACTS, local_datastores=True, local_directories=("/var/local/appliances",))
    seen = replace(found(tmp_path), all_facts={"one0": FACTS, "one2": local})
    draft = describe(seen, "podman", tmp_path)
    assert draft.losses == []
    assert "/var/local/appliances on the disk of one2" in draft.notes[0]


@pytest.mark.parametrize(
    ("backend", "mib", "proposed"),
    [("sqlite", 200, True), ("sqlite", 20, None), ("mysql", 200, None)],
)
def test_a_change_log_is_proposed_for_a_large_sqlite_file(tmp_path, backend, mib, proposed):
    seen = found(tmp_path, printed(f'DB = [ BACKEND = "{backend}" ]'), servers=1)
    seen = replace(seen, all_facts={"one0": replace(FACTS, database_bytes=mib << 20)})
    rollout = describe(seen, "podman", tmp_path).settings.get("rollout", {})
    assert rollout.get("track_changes") is proposed
