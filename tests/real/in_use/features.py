"""One object for each feature of 7.4 that 6.10.0 cannot hold or run."""

import json
from contextlib import ExitStack

from tests.e2e.running import wait_until
from tests.real.in_use.site import Site

#: The id of the refusal for each.
KINDS = {
    **{kind: kind for kind in ("vtpm", "uefi", "qcow2-nvram", "memory-encryption")},
    **{kind: kind for kind in ("selected-disks", "ceph-increments", "filesystem-image")},
    **{kind: kind for kind in ("thin-lvm", "nfs-automount", "shared-range", "vlan-rules")},
    **{kind: kind for kind in ("pci-quota", "cluster-quota", "running-plan", "router-role")},
    **{kind: kind for kind in ("oneform", "oneks", "transparent-proxy", "global-mac-space")},
    **dict.fromkeys(("local", "lvm", "virtiofs", "netapp", "purefa", "saml"), "missing-driver"),
}
_VMS = {
    "vtpm": 'TPM = [ MODEL = "tpm-crb" ]',
    "uefi": "OS = [ FIRMWARE = UEFI ]",
    "qcow2-nvram": 'OS = [ FIRMWARE = "/usr/share/OVMF/OVMF_CODE.fd", FIRMWARE_FORMAT = qcow2 ]',
    "memory-encryption": "MEMORY_ENCRYPTION = [ TYPE = SEV ]",
    "selected-disks": 'BACKUP_CONFIG = [ DISK_IDS = "0" ]',
    "ceph-increments": "BACKUP_CONFIG = [ MODE = INCREMENT ]",
}
_DATASTORES = {
    "thin-lvm": "TM_MAD = fs_lvm_ssh\nLVM_THIN_ENABLE = yes",
    "nfs-automount": "TM_MAD = shared\nNFS_AUTO_ENABLE = yes",
    **{driver: f"TM_MAD = {driver}" for driver in ("local", "lvm", "netapp", "purefa")},
}
_SETTINGS = {
    "transparent-proxy": (
        "/var/lib/one/remotes/etc/vnm/OpenNebulaNetwork.conf",
        r"$ a :tproxy:\n- :service_port: 5030",
    ),
    "global-mac-space": ("/etc/one/oned.conf", "/^MAC_GLOBAL_SPACE/ s/NO/YES/"),
}


def create_features(site: Site, removals: ExitStack) -> dict[str, str]:
    """Returns the words with which a refusal has to name each."""
    named = {}

    def create(kind: str, pool: str, noun: str, *arguments) -> int:
        number = site.call(f"{pool}.allocate", *arguments)
        removal = ("vm.action", "terminate") if pool == "vm" else (f"{pool}.delete",)
        removals.callback(site.call, *removal, number)
        named[kind] = f"{noun} {number} "
        return number

    for kind, text in _VMS.items():
        create(kind, "vm", "VM", f"CPU = 0.1\nMEMORY = 32\nDISK = [ IMAGE = base ]\n{text}", True)
    # No host is in this cluster, so none of them monitors or mounts these datastores.
    cluster = create("running-plan", "cluster", "cluster", "features")
    for kind, text in _DATASTORES.items():
        create(kind, "datastore", "datastore", f"NAME = {kind}\nTYPE = SYSTEM_DS\n{text}", cluster)
    shares = "NAME = shares\nDS_MAD = virtiofs\nTM_MAD = virtiofs"
    store = create("virtiofs", "datastore", "datastore", shares, cluster)
    removals.callback(
        wait_until, "its image to go", lambda: not len(site.read("datastore", store).find("IMAGES"))
    )
    share = "NAME = share\nTYPE = FILESYSTEM\nPATH = /var/tmp"
    create("filesystem-image", "image", "image", share, store, True)
    shared = "AR = [ TYPE = IP4, IP = 192.0.2.1, SIZE = 2, SHARED = YES ]"
    create("shared-range", "vn", "network", f"NAME = shared\nVN_MAD = bridge\n{shared}", -1)
    create("saml", "user", "user", "federated", "-", "saml", [])
    for kind, limit in (
        ("pci-quota", "PCI_DEV = 1"),
        ("cluster-quota", 'CLUSTER_IDS = "0", VMS = 1'),
    ):
        site.call("group.quota", create(kind, "group", "quota of group", kind), f"VM = [ {limit} ]")
    rule = 'RULE = [ ID = "10-20", SCOPE = VLAN_ID ]'
    site.call("group.vlan", create("vlan-rules", "group", "group", "vlans"), rule)
    for kind, number in (("oneform", 104), ("oneks", 120)):
        create(kind, "document", "document", f"NAME = {kind}", number)
    role = {"name": "router", "type": "vr", "template_id": site.worker_template}
    body = json.dumps({"name": "routed", "roles": [role]})
    create(
        "router-role", "document", "document", f"<T><NAME>routed</NAME><BODY>{body}</BODY></T>", 101
    )
    # A real plan ends within seconds. oned looks for running ones by the column, which stays.
    plan = f"<PLAN><ID>{cluster}</ID><STATE>1</STATE></PLAN>"
    site.call("system.sql", f"REPLACE INTO plan_pool VALUES ({cluster}, -1, '{plan}')", False)  # noqa: S608 - a number
    estate, leader = site.estate, site.estate.leader()
    for kind, (file, edit) in _SETTINGS.items():
        estate.sh(leader, f"sed -i.before '{edit}' {file}")
        removals.callback(estate.sh, leader, f"mv {file}.before {file}")
        named[kind] = file
    return named
