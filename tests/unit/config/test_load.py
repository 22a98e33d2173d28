"""cluster.yaml: each error is reported once, at its line, and none hides another."""

import json
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from onebaton.core.config import load as module
from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.inventory import DeclaredConfig
from onebaton.core.config.load import load, schema
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.types import secrets_in
from onebaton.core.errors import ConfigError, Status

GOOD = """\
zone:
  name: lab
  size: 3
  vip:
    address: 10.0.0.100/24
    interface: eth0
  credentials:
    password:
      file: secret
image:
  version: 6.10.5
  repository:
    url: packages
  packages: [opennebula]
  scripts: [more.sh]
platform:
  kind: podman
network:
  subnet: 10.0.0.0/24
  generations:
    a: [10.0.0.11, 10.0.0.12, 10.0.0.13]
    b: [10.0.0.21, 10.0.0.22, 10.0.0.23]
ssh:
  key: id
oned:
  election_timeout_ms: 5000
rollout:
  strategy: surge
  steered_election_timeout_ms: 1000
state: states
"""


@pytest.fixture
def directory(tmp_path, monkeypatch):
    """A directory with all the files that GOOD names; the working directory is another one."""
    home = tmp_path / "cluster"
    home.mkdir()
    for name in ("id", "id.pub", "more.sh", "secret"):
        (home / name).write_text("")
    (home / "key.asc").write_text("-----BEGIN PGP PUBLIC KEY BLOCK-----\n")
    (tmp_path / "elsewhere").mkdir()
    monkeypatch.chdir(tmp_path / "elsewhere")
    return home


def write(directory: Path, text: str) -> Path:
    path = directory / "cluster.yaml"
    path.write_text(text)
    return path


def errors(directory: Path, text: str, *, version: str | None = None) -> list[str]:
    """``LINE: key: message`` of each error."""
    path = write(directory, text)
    with pytest.raises(ConfigError) as caught:
        load(path, version=version, environ={})
    assert caught.value.status is Status.CONFIG
    assert caught.value.resolution
    return [
        detail.replace(f"{path}:", "").replace(f"{directory}/", "")
        for detail in caught.value.details
    ]


def test_a_valid_file_loads(directory):
    config = load(write(directory, GOOD), environ={})
    assert config.zone.size == 3
    assert config.network.generations.b[2] == IPv4Address("10.0.0.23")
    assert config.rollout.gates.max_lag_records == 50


def test_relative_paths_start_at_the_directory_of_the_file(directory):
    config = load(write(directory, GOOD), environ={})
    assert config.ssh.key == directory / "id"
    assert config.zone.credentials.password.file == directory / "secret"
    assert config.image.scripts == (directory / "more.sh",)
    assert config.image.repository.url == str(directory / "packages")
    assert config.state == str(directory / "states")


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("https://example.org/repo", "https://example.org/repo"),
        ("file:///srv/packages", "/srv/packages"),
        ("/srv/packages", "/srv/packages"),
    ],
)
def test_a_repository_is_an_address_or_an_absolute_directory(directory, written, meant):
    text = GOOD.replace("url: packages", f"url: {written}\n    key: key.asc")
    assert load(write(directory, text), environ={}).image.repository.url == meant


#: What is changed in GOOD, and every error that is then reported.
CASES = {
    "unknown key": ("  size: 3", "  sise: 3", ["3: zone.sise: unknown key; did you mean size?"]),
    "unknown key like none": (
        "  kind: podman",
        "  kind: podman\n  xyz: 1",
        [
            "18: platform.xyz: unknown key; valid keys: kind, hosts, ssh, bridge, macvlan, vlan, "
            "mtu, interfaces, memory_mib, volumes"
        ],
    ),
    "unknown section": (
        "oned:\n",
        "roll:\n",
        ["25: roll: unknown key; did you mean rollout?"],
    ),
    "missing key": ("  name: lab\n", "", ["1: zone.name: is missing"]),
    "unknown platform": (
        "  kind: podman",
        "  kind: lxd",
        ["17: platform.kind: must be 'podman' or 'aws' or 'kvm' or 'module'"],
    ),
    "platform that is none": (
        "platform:\n  kind: podman",
        "platform: 3",
        ["16: platform: must be a mapping"],
    ),
    "missing section": ("platform:\n  kind: podman\n", "", ["1: platform: is missing"]),
    "key with nothing": ("  name: lab", "  name:", ["2: zone.name: is missing"]),
    "key twice": (
        "  kind: podman",
        "  kind: podman\n  kind: podman",
        ["18: platform.kind: is a duplicate of line 17"],
    ),
    "size 2": (
        "size: 3",
        "size: 2",
        [
            "3: zone.size: 2 servers survive no more failures than 1: a Raft zone needs an odd "
            "number (1, 3, 5, 7 or 9)"
        ],
    ),
    "size 11": ("size: 3", "size: 11", ["3: zone.size: must be 1, 3, 5, 7 or 9"]),
    "size as a word": ("size: 3", "size: three", ["3: zone.size: must be 1, 3, 5, 7 or 9"]),
    "size true": ("size: 3", "size: true", ["3: zone.size: must be 1, 3, 5, 7 or 9"]),
    "a quoted fraction for a whole number": (
        "election_timeout_ms: 5000",
        "election_timeout_ms: '5000.5'",
        ["26: oned.election_timeout_ms: must be an integer"],
    ),
    "a quoted number out of range": (
        "election_timeout_ms: 5000",
        "election_timeout_ms: '5'",
        ["26: oned.election_timeout_ms: must be 1000 or more"],
    ),
    "a quoted size in conflict, beside another error": (
        "name: lab\n  size: 3",
        "size: '5'",
        [
            "1: zone.name: is missing",
            "20: network.generations.a: has 3 addresses, but zone.size is 5",
            "21: network.generations.b: has 3 addresses, but zone.size is 5",
        ],
    ),
    "size 5": (
        "size: 3",
        "size: 5",
        [
            "21: network.generations.a: has 3 addresses, but zone.size is 5",
            "22: network.generations.b: has 3 addresses, but zone.size is 5",
        ],
    ),
    "name": (
        "name: lab",
        "name: Lab_1",
        [
            "2: zone.name: must be up to 40 lower-case letters, digits and hyphens, starting with "
            "a letter"
        ],
    ),
    "version as a number": (
        "6.10.5",
        "6.10",
        ["11: image.version: must be text; put a number in quotes"],
    ),
    "half a version": (
        "6.10.5",
        "'6.10'",
        ["11: image.version: must be a full version, e.g. 6.10.0"],
    ),
    "a secret in the file": (
        "password:\n      file: secret",
        "password: hunter2",
        [
            "8: zone.credentials.password: must not be the secret itself: name its source with one "
            "of file, env, command, ssm, secretsmanager"
        ],
    ),
    "no name of a parameter": (
        "file: secret",
        "ssm: a b",
        [
            "9: zone.credentials.password.ssm: must be the name of a parameter, such as "
            "/cloud/oneadmin, or its ARN"
        ],
    ),
    "no name of a secret": (
        "file: secret",
        "secretsmanager: 'cloud#a#b'",
        [
            "9: zone.credentials.password.secretsmanager: must be the name or ARN of a secret, "
            "optionally followed by #KEY"
        ],
    ),
    "seeds through S3 without a bucket": (
        "state: states",
        "seed:\n  via: s3",
        ["31: seed.via: seeds through S3 need seed.bucket, or a `state` in s3://"],
    ),
    "seeds through S3 beside a directory": (
        "state: states",
        "state: states\nseed:\n  via: s3",
        ["32: seed.via: seeds through S3 need seed.bucket, or a `state` in s3://"],
    ),
    "a bucket of seeds through ssh": (
        "state: states",
        "seed:\n  bucket: s3://seeds/lab",
        ["31: seed.bucket: needs seed.via s3, not ssh"],
    ),
    "a bucket that is none": (
        "state: states",
        "seed:\n  via: s3\n  bucket: seeds",
        ["32: seed.bucket: must be s3://BUCKET/PREFIX"],
    ),
    "another way of seeding": (
        "state: states",
        "seed:\n  via: ftp",
        ["31: seed.via: must be 'ssh' or 's3'"],
    ),
    "two places of a secret": (
        "file: secret",
        "file: secret\n      env: SECRET",
        [
            "8: zone.credentials.password: set exactly one of file, env, command, ssm, "
            "secretsmanager"
        ],
    ),
    "VIP without prefix": (
        "10.0.0.100/24",
        "10.0.0.100",
        [
            "5: zone.vip.address: '10.0.0.100' is not an IPv4 address with its prefix, such as "
            "10.0.0.100/24"
        ],
    ),
    "VIP outside": (
        "10.0.0.100/24",
        "10.0.9.100/24",
        ["5: zone.vip.address: 10.0.9.100 is outside the subnet 10.0.0.0/24"],
    ),
    "VIP is the subnet": (
        "10.0.0.100/24",
        "10.0.0.0/24",
        ["5: zone.vip.address: 10.0.0.0 is the address of the subnet itself"],
    ),
    "VIP is broadcast": (
        "10.0.0.100/24",
        "10.0.0.255/24",
        ["5: zone.vip.address: 10.0.0.255 is the broadcast address of 10.0.0.0/24"],
    ),
    "VIP is the gateway": (
        "10.0.0.100/24",
        "10.0.0.1/24",
        [
            "5: zone.vip.address: 10.0.0.1, the first of 10.0.0.0/24, is its gateway unless "
            "network.gateway is set"
        ],
    ),
    "VIP is a node's": (
        "10.0.0.100/24",
        "10.0.0.22/24",
        [
            "22: network.generations.b[1]: 10.0.0.22 is already the zone's virtual IP "
            "(zone.vip.address)"
        ],
    ),
    "a further VIP is a node's": (
        "  credentials:",
        "  more_vips: [{address: 10.0.0.22/24}, {address: 10.0.0.100/24}]\n  credentials:",
        [
            "7: zone.more_vips[1].address: 10.0.0.100 is already zone.vip.address",
            "23: network.generations.b[1]: 10.0.0.22 is already the zone's virtual IP "
            "(zone.more_vips[0].address)",
        ],
    ),
    "no address": (
        "10.0.0.12,",
        "10.0.0.512,",
        ["21: network.generations.a[1]: '10.0.0.512' is not an IPv4 address"],
    ),
    "no address beside one that is taken": (
        "10.0.0.11, 10.0.0.12,",
        "10.0.0.512, 10.0.0.13,",
        [
            "21: network.generations.a[0]: '10.0.0.512' is not an IPv4 address",
            "21: network.generations.a[2]: 10.0.0.13 is already network.generations.a[1]",
        ],
    ),
    "a number for an address": (
        "10.0.0.12,",
        "12,",
        ["21: network.generations.a[1]: 12 is not an IPv4 address"],
    ),
    "address outside": (
        "10.0.0.12,",
        "10.0.1.12,",
        ["21: network.generations.a[1]: 10.0.1.12 is outside the subnet 10.0.0.0/24"],
    ),
    "address twice in one": (
        "10.0.0.12,",
        "10.0.0.11,",
        ["21: network.generations.a[1]: 10.0.0.11 is already network.generations.a[0]"],
    ),
    "address in both": (
        "10.0.0.22,",
        "10.0.0.13,",
        ["22: network.generations.b[1]: 10.0.0.13 is already network.generations.a[2]"],
    ),
    "too few addresses": (
        ", 10.0.0.23]",
        "]",
        ["22: network.generations.b: has 2 addresses, but zone.size is 3"],
    ),
    "one generation": (
        "    b: [10.0.0.21, 10.0.0.22, 10.0.0.23]\n",
        "",
        ["20: network.generations.b: is missing"],
    ),
    "a third generation": (
        "ssh:\n",
        "    c: []\nssh:\n",
        ["23: network.generations.c: unknown key; valid keys: a, b"],
    ),
    "subnet of an address": (
        "subnet: 10.0.0.0/24",
        "subnet: 10.0.0.5/24",
        [
            "19: network.subnet: '10.0.0.5/24' is an address within a subnet; did you mean "
            "10.0.0.0/24?"
        ],
    ),
    "no subnet": (
        "subnet: 10.0.0.0/24",
        "subnet: lan",
        ["19: network.subnet: 'lan' is not an IPv4 subnet, such as 10.0.0.0/24"],
    ),
    "preferred too soon": (
        "election_timeout_ms: 5000",
        "election_timeout_ms: 5000\n  broadcast_timeout_ms: 501",
        [
            "30: rollout.steered_election_timeout_ms: the short timeout 1000 is less than twice "
            "oned.broadcast_timeout_ms (501): the node would start elections against a healthy "
            "leader"
        ],
    ),
    "preferred too late": (
        "steered_election_timeout_ms: 1000",
        "steered_election_timeout_ms: 5000",
        [
            "29: rollout.steered_election_timeout_ms: the short timeout 5000 is not below "
            "oned.election_timeout_ms (5000): the node would not be the first to stand for election"
        ],
    ),
    "too late by default": (
        "  election_timeout_ms: 5000\nrollout:\n  strategy: surge\n"
        "  steered_election_timeout_ms: 1000\n",
        "  election_timeout_ms: 1000\n",
        [
            "26: oned.election_timeout_ms: the short timeout 1000 is not below "
            "oned.election_timeout_ms (1000): the node would not be the first to stand for election"
        ],
    ),
    "outage shorter than an election": (
        "strategy: surge",
        "max_outage_s: 1.0",
        ["28: rollout.max_outage_s: no cut-over fits 1 s: the short timeout alone is 1000 ms"],
    ),
    "outage of no time": (
        "strategy: surge",
        "max_outage_s: 0",
        ["28: rollout.max_outage_s: must be more than 0.0"],
    ),
    "no way of cutting over": (
        "strategy: surge",
        "cut: clean",
        ["28: rollout.cut: must be 'auto', 'stand-by' or 'offline'"],
    ),
    "unknown strategy": (
        "surge",
        "rolling",
        ["28: rollout.strategy: must be 'surge', 'one-by-one' or 'swap'"],
    ),
    "no ssh key": ("key: id", "key: gone", ["24: ssh.key: there is no file gone"]),
    "no private key": (
        "key: id",
        "key: more.sh",
        [
            "24: ssh.key: the public key of more.sh cannot be read or derived. Name a private ssh "
            "key, or write its public key with: ssh-keygen -y -f more.sh > more.sh.pub"
        ],
    ),
    "no script": ("more.sh", "gone.sh", ["15: image.scripts[0]: there is no file gone.sh"]),
    "no repository key": (
        "url: packages",
        "url: packages\n    key: gone",
        ["14: image.repository.key: there is no file gone"],
    ),
    "a repository key that is none": (
        "url: packages",
        "url: packages\n    key: id.pub",
        ["14: image.repository.key: id.pub is not an OpenPGP public key"],
    ),
    "no secret": (
        "file: secret",
        "file: gone",
        ["9: zone.credentials.password.file: there is no file gone"],
    ),
    "repository without key": (
        "url: packages",
        "url: https://example.org/",
        ["12: image.repository.key: is missing: a remote repository needs its public key"],
    ),
    "repository nowhere": (
        "url: packages",
        "url: ftp://example.org/",
        ["13: image.repository.url: must be an http or https address, or a local directory"],
    ),
    "suite without components": (
        "url: packages",
        "url: packages\n    suite: stable",
        ["12: image.repository.components: is required unless the repository is flat (suite ./)"],
    ),
    "variable that is not set": (
        "url: packages",
        "url: ${REPO}/x",
        ["13: image.repository.url: the environment variable REPO is not set"],
    ),
    "variable of no name": (
        "url: packages",
        "url: '${re po}'",
        ["13: image.repository.url: ${re po} does not name an environment variable"],
    ),
    "variable in an address": (
        "10.0.0.100/24",
        "${VIP}",
        ["5: zone.vip.address: the environment variable VIP is not set"],
    ),
    "text for a section": ("ssh:\n  key: id", "ssh: id", ["23: ssh: must be a mapping"]),
    "text for a list": ("[opennebula]", "opennebula", ["14: image.packages: must be a list"]),
    "empty list": ("[opennebula]", "[]", ["14: image.packages: must not be empty"]),
    "a package's name": (
        "[opennebula]",
        "[opennebula, 'a b', opennebula-flow=6.10.0-1]",
        [
            f"14: image.packages[{n}]: must be the name of a Debian package; its version is "
            "image.version"
            for n in (1, 2)
        ],
    ),
    "out of range": (
        "steered_election_timeout_ms: 1000",
        "steered_election_timeout_ms: 999",
        ["29: rollout.steered_election_timeout_ms: must be 1000 or more"],
    ),
    "a value that refers to itself": (
        "[opennebula]",
        "&x [opennebula, *x]",
        ["14: image.packages[1]: refers to itself"],
    ),
    "a tag": (
        "name: lab",
        "name: !secret lab",
        ["2: zone.name: has a value that YAML cannot read"],
    ),
    "a tag that does not fit": (
        "size: 3",
        "size: !!bool x",
        ["3: zone.size: has a value that YAML cannot read"],
    ),
    "an endless number": (
        "size: 3",
        f"size: 0x{'f' * 5000}",
        ["3: zone.size: is a number of more than 256 digits; put it in quotes"],
    ),
    "an escape beyond Unicode": (
        "name: lab",
        'name: "\\UFFFFFFFF"',
        ["1: this is not YAML: it contains forbidden characters"],
    ),
    "an unknown version of YAML": (
        "zone:",
        "%YAML 1.3\n---\nzone:",
        ["1: %YAML must name version 1.1 or 1.2; remove that line"],
    ),
    "a name too long for a file": (
        "key: id",
        f"key: {'x' * 300}",
        [f"24: ssh.key: there is no file {'x' * 300}"],
    ),
    "a no-break space": (
        "name: lab",
        "name:\xa0lab",
        [
            "3: this is not YAML: mapping values are not allowed here (line 2 has a no-break "
            "space: replace it with a normal space)"
        ],
    ),
    "broken YAML": (
        "  size: 3",
        "  size: [3",
        ["4: this is not YAML: expected ',' or ']', but got ':'"],
    ),
    "a tabulator": (
        "  size: 3",
        "\tsize: 3",
        ["3: this is not YAML: found character '\\t' that cannot start any token"],
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_an_error_is_reported_once_with_its_line(directory, name):
    old, new, expected = CASES[name]
    assert GOOD.count(old) >= 1
    assert errors(directory, GOOD.replace(old, new, 1)) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "the file is empty"),
        ("# nothing\n", "the file is empty"),
        ("- 1", "the file has no keys"),
    ],
)
def test_a_file_without_keys(directory, text, expected):
    assert errors(directory, text) == [f"1: {expected}"]


def test_all_errors_are_reported_at_once_in_the_order_of_lines(directory):
    text = (
        GOOD.replace("size: 3", "size: 4")
        .replace("6.10.5", "six")
        .replace("10.0.0.12,", "10.0.0.21,")
        .replace("key: id", "kee: id")
        .replace("surge", "fast")
    )
    found = [detail.split(": ")[:2] for detail in errors(directory, text)]
    assert found == [
        ["3", "zone.size"],
        ["11", "image.version"],
        ["22", "network.generations.b[0]"],
        ["23", "ssh.key"],
        ["24", "ssh.kee"],
        ["28", "rollout.strategy"],
    ]


def test_of_very_many_errors_the_first_hundred_are_listed(directory):
    found = errors(directory, GOOD.replace("10.0.0.11,", "1," * 150))
    assert (len(found), found[-1]) == (101, "and 50 more")


def test_numbers_and_booleans_may_be_quoted_or_come_from_variables(directory):
    more = (
        "stages: {soak_s: {joined: Q600Q}, interrupt_after_s: Q1.5Q}\n"
        "plans: {require_signature: QfalseQ}\n"
        "clones: {subnets: [10.1.0.0/28], size: Q3Q, fence: own}\n"
    )
    text = GOOD.replace("size: 3", "size: Q3Q").replace(
        "kind: podman", "kind: kvm\n  hosts: ['7']\n  vcpus: Q4Q\n  emulated: QtrueQ"
    )
    plain = load(write(directory, (text + more).replace("Q", "")), environ={})
    assert load(write(directory, (text + more).replace("Q", '"')), environ={}) == plain
    assert plain.platform.hosts == ("7",)
    text = GOOD.replace("size: 3", "size: ${SIZE}")
    assert load(write(directory, text), environ={"SIZE": "1"}).zone.size == 1


def test_the_settings_of_a_module_keep_their_quotes(directory):
    platform = "kind: module\n  module: .\n  settings: {a: '1', b: 'true', c: 1}"
    config = load(write(directory, GOOD.replace("kind: podman", platform)), environ={})
    assert config.platform.settings == {"a": "1", "b": "true", "c": 1}


def test_variables_are_replaced_and_can_be_written_plainly(directory):
    text = GOOD.replace("url: packages", "url: ${BASE}/$${x}").replace("id\n", "${KEY}\n")
    config = load(write(directory, text), environ={"BASE": "/srv", "KEY": "id"})
    assert config.image.repository.url == "/srv/${x}"
    assert config.ssh.key == directory / "id"


def test_the_command_line_replaces_version_and_state(directory, tmp_path):
    text = GOOD.replace("6.10.5", "${UNSET}")
    config = load(write(directory, text), version="7.0.2", state="mine", environ={})
    assert config.image.version == "7.0.2"
    assert config.state == str(tmp_path / "elsewhere" / "mine")


def test_by_default_everything_is_in_one_directory(directory):
    config = load(write(directory, GOOD), environ={})
    assert config.local is None
    assert config.local_directory == directory / "states"


def test_the_state_in_s3_leaves_a_directory_here(directory):
    text = GOOD.replace("state: states", "state: s3://zones/prod/lab/")
    config = load(write(directory, text), environ={})
    assert config.state == "s3://zones/prod/lab"
    assert config.local_directory == directory / ".onebaton"
    config = load(write(directory, text + "local: here\n"), environ={})
    assert config.local_directory == directory / "here"
    config = load(write(directory, text), state="mine", environ={})
    assert config.local_directory == Path(config.state) == Path("mine").absolute()
    config = load(write(directory, GOOD), state="s3://zones", environ={})
    assert (config.state, config.local_directory) == ("s3://zones", directory / ".onebaton")


NO_BUCKET = "must be a directory, or s3://BUCKET/PREFIX with a valid bucket name"


@pytest.mark.parametrize(
    ("state", "message"),
    [
        ("s3://", NO_BUCKET),
        ("s3:///x", NO_BUCKET),
        ("s3://Zones/x", NO_BUCKET),
        ("s3://user:password@zones/x", NO_BUCKET),
        ("https://zones/x", NO_BUCKET),
        ("s3://zones/a//b", "each part of the prefix must"),
        ("s3://zones/../b", "each part of the prefix must"),
        ("s3://zones/a?b", "each part of the prefix must"),
    ],
)
def test_an_invalid_state_location_is_reported(directory, state, message):
    (found,) = errors(directory, GOOD.replace("state: states", f"state: {state}"))
    assert found.startswith(f"30: state: {message}")
    with pytest.raises(ConfigError) as caught:
        load(write(directory, GOOD), state=state, environ={})
    assert caught.value.details[0].startswith(f"--state: state: {message}")


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ("encryption: none", ["32: s3.encryption: must be 'AES256', 'aws:kms' or 'bucket'"]),
        ("timeout_s: 0", ["32: s3.timeout_s: must be more than 0.0"]),
        ("region: EU 1", ["32: s3.region: must be the name of a region, such as eu-central-1"]),
        (
            "kms_key_id: k",
            ["32: s3.kms_key_id: needs s3.encryption aws:kms, not AES256"],
        ),
        (
            "endpoint_url: minio:9000",
            [
                "32: s3.endpoint_url: must be an http or https address, such as "
                "https://minio.example.org:9000"
            ],
        ),
        (
            "endpoint_url: https://u:secret@minio:9000",
            [
                "32: s3.endpoint_url: must not contain a login: credentials come from the standard "
                "AWS chain"
            ],
        ),
        ("endpoint: x", ["32: s3.endpoint: unknown key; did you mean endpoint_url?"]),
    ],
)
def test_errors_in_the_object_store_are_reported(directory, settings, expected):
    assert errors(directory, f"{GOOD}s3:\n  {settings}\n") == expected


def test_a_wrong_version_of_the_command_line_is_not_blamed_on_the_file(directory):
    assert errors(directory, GOOD, version="new") == [
        "--version: image.version: must be a full version, e.g. 6.10.0"
    ]


def test_the_file_is_missing(directory):
    with pytest.raises(ConfigError, match="there is no configuration file") as caught:
        load(directory / "none.yaml")
    assert "onebaton init" in str(caught.value.resolution)


def test_the_file_is_not_text(directory):
    (directory / "cluster.yaml").write_bytes(b"zone: \xff\xfe")
    with pytest.raises(ConfigError, match="UTF-8"):
        load(directory / "cluster.yaml")


@pytest.mark.parametrize(
    "new",
    [
        "password: hunter2",
        "password: {value: hunter2}",
        "password: {file: [hunter2]}",
        "password: [hunter2",
        "password: {hunter2}",
        "password: !x hunter2",
        'password: "hunter2',
    ],
)
def test_what_might_be_a_secret_is_never_repeated(directory, new):
    text = GOOD.replace("password:\n      file: secret", new)
    path = write(directory, text)
    with pytest.raises(ConfigError) as caught:
        load(path, environ={})
    error = caught.value
    shown = [error.message, str(error), repr(error), str(error.resolution), *error.details]
    # A key is named, for it may be a mistyped one; here it is the secret itself.
    known = [line for line in shown if "unknown key" not in line]
    assert "hunter2" not in "".join(known)
    assert error.__cause__ is None
    assert error.__suppress_context__ or error.__context__ is None


def test_the_schema_describes_every_key():
    whole = json.loads(json.dumps(schema()))
    sections: dict = {"cluster": whole, **whole["$defs"]}
    missing = [
        f"{name}.{key}"
        for name, section in sections.items()
        for key, value in section["properties"].items()
        if "description" not in value | sections.get(value.get("$ref", "/").split("/")[-1], {})
    ]
    assert missing == []
    assert whole["required"] == ["zone", "image", "platform", "network", "ssh"]
    assert whole["additionalProperties"] is False


AWS = """\
platform:
  kind: aws
  region: eu-central-1
  vpc_id: vpc-0a1b2c3d
  subnets:
    - {id: subnet-0a1b2c3d, cidr: 10.0.0.0/25}
  access:
    operators: [10.9.0.0/16]
  address:
    via: secondary-private-ip
  tags: {}
"""
ON_AWS = GOOD.replace("platform:\n  kind: podman\n", AWS)
ELASTIC = "via: elastic-ip\n    allocation_id: eipalloc-0a1b2c3d"
TWO_SUBNETS = "10.0.0.0/25}\n    - {id: subnet-1a1b2c3d, cidr: 10.0.0.128/25}"


def test_a_valid_aws_file_loads(directory):
    config = load(write(directory, ON_AWS), environ={})
    platform = config.platform
    assert isinstance(platform, AwsConfig)
    assert [(s.id, str(s.cidr)) for s in platform.subnets] == [("subnet-0a1b2c3d", "10.0.0.0/25")]
    assert platform.address.via == "secondary-private-ip"
    assert platform.source_ami.owner == "136693071363"


def test_an_elastic_ip_serves_nodes_in_several_subnets(directory):
    text = (
        ON_AWS.replace("10.0.0.0/25}", TWO_SUBNETS)
        .replace(
            "via: secondary-private-ip", "via: elastic-ip\n    allocation_id: eipalloc-0a1b2c3d"
        )
        .replace("10.0.0.100/24", "198.51.100.7/32")
        .replace("10.0.0.23]", "10.0.0.223]")
    )
    config = load(write(directory, text), environ={})
    assert isinstance(config.platform, AwsConfig)
    assert config.platform.address.allocation_id == "eipalloc-0a1b2c3d"


def test_a_platform_without_a_kind_is_podman(directory):
    text = GOOD.replace("  kind: podman", "  memory_mib: 2048")
    assert load(write(directory, text), environ={}).platform == PodmanConfig(memory_mib=2048)


#: The same on aws.
AWS_CASES = {
    "unknown key": (
        "  kind: aws",
        "  kind: aws\n  regoin: x",
        ["18: platform.regoin: unknown key; did you mean region?"],
    ),
    "unknown key of a subnet": (
        "cidr: 10.0.0.0/25}",
        "cidr: 10.0.0.0/25, zone: a}",
        ["21: platform.subnets[0].zone: unknown key; valid keys: id, cidr"],
    ),
    "missing key": ("  vpc_id: vpc-0a1b2c3d\n", "", ["16: platform.vpc_id: is missing"]),
    "no such id": (
        "vpc-0a1b2c3d",
        "myvpc",
        ["19: platform.vpc_id: must be an AWS id, such as vpc-0a1b2c3d4e5f67890"],
    ),
    "nobody may reach it": (
        "operators: [10.9.0.0/16]",
        "operators: []",
        ["23: platform.access.operators: must not be empty"],
    ),
    "a tag of AWS's": (
        "tags: {}",
        "tags: {Name: x}",
        ["26: platform.tags.Name: is a tag that AWS or onebaton sets"],
    ),
    "a base": (
        "  version: 6.10.5",
        "  version: 6.10.5\n  base: debian",
        ["12: image.base: is not supported on aws: use platform.source_ami"],
    ),
    "node in no subnet": (
        "10.0.0.23]",
        "10.0.0.200]",
        ["31: network.generations.b[2]: 10.0.0.200 is in none of platform.subnets"],
    ),
    "an address that AWS keeps": (
        "[10.0.0.11,",
        "[10.0.0.3,",
        ["30: network.generations.a[0]: 10.0.0.3 of 10.0.0.0/25 is reserved by AWS"],
    ),
    "subnet elsewhere": (
        "cidr: 10.0.0.0/25}",
        "cidr: 10.0.0.0/25}\n    - {id: subnet-1a1b2c3d, cidr: 10.1.0.0/25}",
        [
            "20: platform.subnets: a private address cannot move between subnets: use one, or "
            "address.via elastic-ip",
            "22: platform.subnets[1].cidr: 10.1.0.0/25 is outside network.subnet 10.0.0.0/24",
        ],
    ),
    "subnets that overlap": (
        "cidr: 10.0.0.0/25}",
        "cidr: 10.0.0.0/25}\n    - {id: subnet-1a1b2c3d, cidr: 10.0.0.64/26}",
        [
            "20: platform.subnets: a private address cannot move between subnets: use one, or "
            "address.via elastic-ip",
            "22: platform.subnets[1].cidr: 10.0.0.64/26 overlaps platform.subnets[0].cidr "
            "(10.0.0.0/25)",
        ],
    ),
    "virtual IP in another subnet": (
        "10.0.0.100/24",
        "10.0.0.200/24",
        ["5: zone.vip.address: 10.0.0.200 is not in 10.0.0.0/25, the nodes' subnet"],
    ),
    "allocation without its use": (
        "via: secondary-private-ip",
        "allocation_id: eipalloc-0a1b2c3d",
        ["25: platform.address.allocation_id: needs platform.address.via elastic-ip"],
    ),
    "use without its allocation": (
        "via: secondary-private-ip",
        "via: elastic-ip",
        [
            "5: zone.vip.address: is an Elastic IP: write it as 10.0.0.100/32",
            "24: platform.address.allocation_id: is missing: it names the Elastic IP that moves",
        ],
    ),
}


@pytest.mark.parametrize(("old", "new", "expected"), AWS_CASES.values(), ids=AWS_CASES)
def test_an_error_about_aws_is_reported_once_at_its_line(directory, old, new, expected):
    assert ON_AWS.count(old) == 1
    assert errors(directory, ON_AWS.replace(old, new)) == expected


#: Each setting here is valid alone, and conflicts with the others.
CONTRADICTORY = """\
zone:
  name: lab
  size: 3
  vip: {address: 10.0.0.22/24}
  credentials: {password: {file: secret}}
image:
  version: 6.10.5
  base: debian
  repository: {url: "https://example.org", suite: stable}
platform:
  kind: aws
  region: eu-central-1
  vpc_id: vpc-00000001
  subnets: [{id: subnet-00000001, cidr: 10.0.0.0/25}, {id: subnet-00000002, cidr: 10.0.0.0/26}]
  access: {operators: [10.9.0.0/16], hypervisors: [10.7.0.0/24]}
  address: {via: secondary-private-ip, allocation_id: eipalloc-00000001}
  instance_profile: zone
  clones:
    vpc_id: vpc-00000001
    subnets: [{id: subnet-00000003, cidr: 10.1.0.0/28}]
    endpoints: [10.7.0.0/28]
    instance_profile: zone
network:
  subnet: 10.0.0.0/24
  generations: {a: [10.0.0.11, 10.0.0.200], b: [10.0.0.22, 10.0.0.22, 10.0.1.23]}
ssh: {key: id}
oned: {election_timeout_ms: 2000, broadcast_timeout_ms: 1500}
rollout: {steered_election_timeout_ms: 2000, max_outage_s: 1}
plans: {require_signature: true}
s3: {kms_key_id: key}
seed: {via: ssh, bucket: "s3://seeds/lab"}
clones: {subnets: [10.0.0.128/28, 10.2.0.0/29, 10.2.0.0/28], size: 3}
"""
#: A setting of it, a wrong one in its place, and the places of what cannot be reported until it is
#: corrected.
WRONG = [
    ("size: 3\n  vip", "size: 4\n  vip", ["network.generations.a"]),
    ("10.0.0.22/24", "10.0.0.22", ["network.generations.b[0]", "network.generations.b[1]"]),
    ("https://example.org", "ftp://example.org", ["image.repository.key"]),
    ("vpc_id: vpc-00000001\n  subnets", "vpc_id: my\n  subnets", ["platform.clones.vpc_id"]),
    ("id: subnet-00000001", "id: my", []),
    (
        "00000001, cidr: 10.0.0.0/25",
        "00000001, cidr: lan",
        ["network.generations.a[1]", "network.generations.b[2]", "platform.subnets[1].cidr"],
    ),
    ("eipalloc-00000001", "my", ["platform.address.allocation_id"]),
    ("10.7.0.0/24", "lan", ["platform.clones.endpoints[0]"]),
    ("[10.7.0.0/28]", "[10.7.0.0/28, lan]", []),
    ("subnet: 10.0.0.0/24", "subnet: lan", ["clones.subnets[0]", "network.generations.b[2]"]),
    ("10.0.0.11", "lan", []),
    ("timeout_ms: 1500", "timeout_ms: 1", ["rollout.steered_election_timeout_ms"]),
    ("{via: ssh", "{via: ftp", ["seed.bucket"]),
    ("size: 3}", "size: 4}", ["clones.subnets[1]"]),
    ("  version: 6.10.5\n", "", []),
    ("ssh: {key: id}", "ssh: id", []),
]


@pytest.mark.parametrize(("old", "new", "hidden"), WRONG)
def test_an_invalid_setting_hides_only_its_own_conflicts(directory, old, new, hidden):
    def reported(text: str) -> list[tuple[str, str]]:
        """Places and messages, without the lines."""
        return [tuple(line.split(": ", 2)[1:]) for line in errors(directory, text)]

    everything = reported(CONTRADICTORY)
    assert len(everything) == 28
    assert CONTRADICTORY.count(old) == 1
    now = reported(CONTRADICTORY.replace(old, new))
    assert len(set(now) - set(everything)) == 1
    assert sorted(place for place, text in everything if (place, text) not in now) == hidden


@pytest.mark.parametrize("name", DeclaredConfig.model_fields)
def test_an_invalid_declared_entry_hides_no_conflict(directory, name):
    section = f"inventory: {{declared: {{{name}: ['?']}}, baked: [/opt/a], dropped: [/opt/a]}}"
    keys = [detail.split(": ")[1] for detail in errors(directory, GOOD + section)]
    assert keys == [f"inventory.declared.{name}[0]", "inventory.dropped[0]"]


def test_an_error_in_a_rule_is_not_suppressed(directory, monkeypatch):
    monkeypatch.setattr(module, "RULES", (lambda config: iter(config.zone.vip.adress),))
    with pytest.raises(AttributeError, match="adress"):
        load(write(directory, GOOD.replace("size: 3", "size: 4")), environ={})


@pytest.mark.parametrize(
    ("settings", "error"),
    [
        ("max_unavailable: 0", "max_unavailable: must be 1 or more"),
        ("max_unavailable: 2, max_failures: 2", "max_failures: must be below"),
        ("repositories: {AlmaLinux/9: {url: x}}", "repositories: AlmaLinux/9 must name a system"),
        (
            "repositories: {rocky-9: {url: 'https://a.example'}}",
            "repositories: rocky-9 needs `key`",
        ),
        ("repositories: {rocky-9: {url: x, kye: y}}", "repositories.rocky-9.kye: unknown key; did"),
    ],
)
def test_errors_in_the_hypervisors_settings(directory, settings, error):
    (found,) = errors(directory, f"{GOOD}hypervisors: {{{settings}}}\n")
    assert f"hypervisors.{error}" in found


def test_the_login_of_a_hypervisors_repository_is_a_secret(directory):
    entry = "{url: 'https://a.example/$basearch', key: key.asc, login: {env: TOKEN}}"
    text = f"{GOOD}hypervisors: {{repositories: {{rocky-9: {entry}}}}}\n"
    secrets = dict(secrets_in(load(write(directory, text), environ={})))
    assert secrets["hypervisors.repositories.rocky-9.login"].env == "TOKEN"
