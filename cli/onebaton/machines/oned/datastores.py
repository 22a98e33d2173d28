"""Finds the datastores whose drivers need more on a front-end than a container may do."""

from collections.abc import Iterator
from xml.etree import ElementTree

from onebaton.core.model.finding import Finding
from onebaton.machines.oned.api import OneZone

LVM_DRIVERS = frozenset({"fs_lvm", "fs_lvm_ssh", "lvm"})


def read_container_obstacles(api: OneZone, endpoint: str) -> list[Finding]:
    pool = api.read_xml(endpoint, "datastorepool.info")
    return [*find_container_obstacles(pool)]


def works_on_front_end(datastore: ElementTree.Element) -> bool:
    """Without ``BRIDGE_LIST``, a driver works on the front-end itself."""
    bridges = datastore.findtext("TEMPLATE/BRIDGE_LIST", "").split() or ["localhost"]
    return any(name == "localhost" or name.startswith("127.") for name in bridges)


def find_container_obstacles(pool: ElementTree.Element) -> Iterator[Finding]:
    for datastore in filter(works_on_front_end, pool):
        number, driver = datastore.findtext("ID"), datastore.findtext("TM_MAD", "").lower()
        what = f"a container cannot manage the datastore {datastore.findtext('NAME')}"
        if driver in LVM_DRIVERS:
            yield Finding(
                "datastore-lvm",
                what,
                f"without BRIDGE_LIST, its driver {driver} needs the SAN's block devices",
                f"Set BRIDGE_LIST to hypervisors with access: `onedatastore update {number}`.",
                subjects=(datastore.findtext("NAME", ""),),
            )
        elif datastore.findtext("TEMPLATE/NFS_AUTO_ENABLE", "").lower() == "yes":
            yield Finding(
                "datastore-automount",
                what,
                "with NFS_AUTO_ENABLE, its driver mounts it on the front-end",
                "Mount it on the hosts and the hypervisors, add it to platform.volumes, and remove "
                f"NFS_AUTO_ENABLE: `onedatastore update {number}`.",
            )
