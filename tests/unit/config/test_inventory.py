"""The section ``inventory``: which entries are valid, and which fate they give."""

import io
import tarfile

import pydantic
import pytest

from onebaton.core.config.inventory import InventoryConfig, is_accepted
from onebaton.core.errors import ConfigError
from onebaton.machines.image import baked


def fates(**lists: object) -> InventoryConfig:
    return InventoryConfig.model_validate(lists)


@pytest.mark.parametrize(
    ("item", "fate"),
    [
        ("/etc/ceph/ceph.conf", "carried"),
        ("/etc/ceph/old/ceph.conf", "dropped"),
        ("/etc/cephfs", None),
        ("package:jq", "baked"),
        ("package:almalinux/tuned", "dropped"),
        ("package:tuned", None),
        ("host:kvm1", "declared"),
    ],
)
def test_the_longest_entry_gives_the_fate(item, fate):
    section = fates(
        baked=["package:jq"],
        carried=["/etc/ceph"],
        dropped=["/etc/ceph/old", "package:almalinux/*"],
        declared={"hosts": ["10.0.0.31 kvm1"]},
    )
    assert section.fate_of(item) == fate


@pytest.mark.parametrize(
    ("lists", "message"),
    [
        ({"baked": ["jq"]}, "must be an absolute path, or begin with package:"),
        ({"baked": ["package:jq; reboot"]}, "not a valid name"),
        ({"baked": ["removed:/etc/../bin/sh"]}, "not a valid name"),
        ({"carried": ["/etc"]}, "would replace /etc/passwd"),
        ({"carried": ["/var/lib/one/datastores/1"]}, "would replace"),
        ({"carried": ["/etc/ceph/../shadow"]}, "without .."),
        ({"dropped": ["vim"]}, "such as package:vim"),
        ({"declared": {"hosts": ["kvm1 10.0.0.31"]}}, "an address and its names"),
        ({"declared": {"routes": ["10.8.0.0/16"]}}, "a network and its gateway"),
        (
            {"declared": {"mounts": [{"source": "//a/b", "path": "/m", "options": "password=x"}]}},
            "must contain no secret",
        ),
    ],
)
def test_a_wrong_entry_is_refused(lists, message):
    with pytest.raises(pydantic.ValidationError, match=message):
        fates(**lists)


def test_an_item_has_one_fate():
    found = fates(baked=["/etc/motd"], dropped=["/etc/motd"]).find_second_fates()
    assert list(found) == [("inventory.dropped[0]", "/etc/motd is already baked")]


def test_mounts_and_time_servers_bring_their_packages():
    declared = {"mounts": [{"source": "nas:/one", "path": "/mnt"}], "time_servers": ["ntp1"]}
    assert fates(declared=declared).packages == ("nfs-common", "systemd-timesyncd")
    assert fates(baked=["package:chrony"], declared=declared).packages == ("chrony", "nfs-common")


def test_accept_loss_of_fstab_still_stands_for_all_mounts():
    assert is_accepted("mount:/mnt", ["/etc/fstab"])
    assert not is_accepted("mount:/mnt", ["/etc/one"])


def test_a_carried_file_in_a_baked_directory_stays_out_of_the_image(tmp_path):
    (tmp_path / "etc/proxy").mkdir(parents=True)
    (tmp_path / "etc/proxy/conf").write_text("plain")
    (tmp_path / "etc/proxy/key").write_text("-----BEGIN PRIVATE KEY-----\n")
    with pytest.raises(ConfigError) as caught:
        baked.pack(fates(baked=["/etc/proxy", "/etc/motd"], directory=str(tmp_path)))
    assert [line.partition(":")[0] for line in caught.value.details] == [
        "/etc/motd",
        "/etc/proxy/key",
    ]
    section = fates(baked=["/etc/proxy"], carried=["/etc/proxy/key"], directory=str(tmp_path))
    with tarfile.open(fileobj=io.BytesIO(baked.pack(section))) as tar:
        assert [name for name in tar.getnames() if "/" in name] == ["root/etc/proxy/conf"]
