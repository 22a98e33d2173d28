"""``onebaton adopt`` drafts nodes on the old front-ends, and these settings are checked."""

from dataclasses import replace

import pytest
from tests.fakes.cluster_config import cluster_config
from tests.unit.adoption.test_draft import found, printed, written

from onebaton.core.config.host_rules import PODMAN_RULES
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.errors import ConfigError
from onebaton.core.model.finding import Finding
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.inventory import Inventory, fate_of
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.network import find_items
from onebaton.upgrade.adoption.podman import Hosting
from onebaton.upgrade.adoption.scan import Scan

SETTINGS = PodmanConfig(hosts=["fe1", "fe2", "fe3"])
NFS = {"source": "nas:/one", "path": "/srv/one", "type": "nfs4", "options": "defaults"}
OF_PODMAN = (
    Item("package:podman", "package", "baked"),
    Item("package:almalinux/crun", "package of almalinux", "dropped"),
    Item("unit:podman.socket", "enabled unit", "baked", package="package:podman"),
    Item("/etc/containers/containers.conf", "added file", "carried"),
)


def drafted(tmp_path, *items, **changes):
    zone = replace(found(tmp_path, printed()), inventory=Inventory(items, {}))
    draft = describe(zone, "podman", tmp_path, hosting=Hosting(SETTINGS, ()))
    draft.settings["platform"] |= changes
    return written(tmp_path, draft)[1]


def test_network_mounts_become_volumes_and_podman_stays_on_the_hosts(tmp_path):
    mount = Item("mount:/srv/one", "mount of nas:/one", "declared", entry=("mounts", NFS))
    config = drafted(tmp_path, mount, Item("package:open-iscsi", "package", "baked"), *OF_PODMAN)
    assert (config.podman_hosts, config.platform.volumes) == (
        SETTINGS.hosts,
        ("/srv/one:/srv/one",),
    )
    assert (fate_of(mount, config), config.fates.baked) == ("declared", ())
    assert {fate_of(item, config) for item in OF_PODMAN} == {"dropped"}
    assert {fate_of(item, cluster_config()) for item in OF_PODMAN} == {None}


@pytest.mark.parametrize(("cause", "count"), [("packages-missing", 0), ("mac-filtered", 1)])
def test_a_front_end_that_only_lacks_podman_qualifies(cause, count):
    assert len(Hosting(SETTINGS, (Finding(cause, "", "", ""),)).obstacles) == count


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"hosts": ["root@fe1"]}, "go into platform.ssh"),
        ({"hosts": ["-oProxyCommand"]}, "must be a host name"),
        ({"hosts": ["fe1", "fe1"]}, "is already platform.hosts[0]"),
        ({"hosts": [], "bridge": "br0"}, "needs platform.hosts"),
        ({"bridge": "br0", "macvlan": "bond0"}, "cannot be combined"),
        ({"vlan": 7}, "needs `bridge`"),
        ({"volumes": ["/a:/x", "/b:/x"]}, "is already platform.volumes[0]"),
        ({"volumes": ["/a:/x", "/b:/x/:ro"]}, "is already platform.volumes[0]"),
        ({"volumes": ["/a:/var/lib/mysql"]}, "would share /var/lib/mysql"),
        ({"volumes": ["/a:/var/lib//one/"]}, "would share /var/lib/one/.one"),
        ({"volumes": ["a"]}, "platform.volumes[0]"),
        ({"interfaces": [{"addresses": {"a": [], "b": []}}]}, "has 0 addresses"),
    ],
)
def test_wrong_settings_are_explained(tmp_path, changes, text):
    with pytest.raises(ConfigError) as raised:
        drafted(tmp_path, **changes)
    assert text in " ".join([raised.value.message, *raised.value.details])


def test_what_a_container_cannot_have_is_refused():
    inventory = {"declared": {"mounts": [NFS]}, "baked": ["package:nfs-kernel-server"]}
    config = cluster_config(platform={"hosts": ["10.0.0.100"]}, inventory=inventory)
    keys = [key for rule in PODMAN_RULES for key, _ in rule(config, config.platform)]
    assert keys == ["platform.hosts[0]", "inventory.declared.mounts[0]", "inventory.baked[0]"]


def test_the_mounts_of_nodes_are_no_items_of_their_host():
    mounts = [
        ("/srv/one", "nfs4", "nas:/one", "rw"),
        ("/run/onebaton-nodes/lab-a1/volume0", "nfs4", "nas:/one", "rw"),
        ("/run/netns/other", "nsfs", "nsfs[net:[4026532818]]", "rw"),
    ]
    scan = Scan("10.0.0.5", {"hostname": [["fe1"]], "mount": mounts}, ())
    assert [item.id for item in find_items(scan)] == ["mount:/srv/one"]
