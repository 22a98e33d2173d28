"""OpenNebula 7.6, as its beta 7.5.80 has it."""

from onebaton.core.series.downgrade.rows import put, remove, select
from onebaton.core.series.downgrade.step import (
    RECONFIGURE,
    VM_SETTINGS,
    Declared,
    Downgrade,
    Feature,
    Subject,
)
from onebaton.core.series.faults import Fault, Selector
from onebaton.core.series.model import Harmless, MovedDrivers, Series, Systems

_BETA = "7.5.80"
_FLOATING = "TEMPLATE/NIC[re:test(FLOATING_IP, '^yes$', 'i')]"
_MOVED = "A floating IPv6 address moves. The context, which a guest reads, is compared."
_S3_KEY = "TEMPLATE/RESTIC_S3_SECRET_ACCESS_KEY"


def _move_floating_address(subject: Subject) -> None:
    """7.4 has it in IP6: in a router's NIC, and in a VM's NIC that has no address of its own."""
    is_vm = subject.row.table == "vm_pool"
    nics = f"{_FLOATING}[normalize-space(VROUTER_IP6)][not(normalize-space(IP6))]"
    nics += "[re:test(FLOATING_ONLY, '^yes$', 'i')]" if is_vm else ""
    if select(subject.row.xml, nics):
        with subject.row.edit() as root:
            for nic in select(root, nics):
                put(nic, "IP6", nic.findtext("VROUTER_IP6", ""))
                remove(nic, "VROUTER_IP6 | VROUTER_IP6_PREFIX_LENGTH")


def _require_readable_key(subject: Subject) -> None:
    key = subject.row.xml.findtext(_S3_KEY)
    if key and (subject.old is None or key != subject.old.xml.findtext(_S3_KEY)):
        raise ValueError("7.6 has encrypted its RESTIC_S3_SECRET_ACCESS_KEY, which 7.4 cannot read")


_BACK = Downgrade(
    older="7.4.0",
    newer="7.6.0",
    added=("pki", "pki_issued"),
    drivers=("ipam/bluecat",),
    conversions=(
        (("vrouter_pool", "vm_pool"), _move_floating_address),
        (("datastore_pool",), _require_readable_key),
    ),
    declared=(
        # The migrator writes this copy of a router's VM in another layout than oned.
        Declared(
            ("vm_pool",), "body_json", "", applies=lambda row, _: bool(select(row.xml, _FLOATING))
        ),
    ),
    features=(
        Feature(
            *("port-mirror", _BETA, "has a port mirror", ("network_pool", "vn_template_pool")),
            "TEMPLATE/MIRROR",
            "Remove its mirrors (`onevnet`, `onevntemplate update`).",
            markers=("<MIRROR>",),
        ),
        Feature(
            *("vrrp-rule", _BETA, "has a rule for VRRP", ("secgroup_pool",)),
            "TEMPLATE/RULE[re:test(PROTOCOL, '^vrrp$', 'i')]",
            "Remove that rule, or give it another protocol (`onesecgroup update`).",
        ),
        Feature(
            *("pcie-switch", _BETA, "has a PCI device behind a SWITCH", VM_SETTINGS),
            "TEMPLATE/PCI[normalize-space(SWITCH)]",
            RECONFIGURE,
            markers=("<SWITCH>",),
        ),
        Feature(
            *("oneform-format", _BETA, "has the format of OneForm 7.6", ("document_pool",)),
            "TYPE[. = 103 or . = 104]",
            "Delete the provision or provider (`oneprovision delete`, `oneprovider delete`).",
            markers=("<TYPE>103<", "<TYPE>104<"),
        ),
    ),
)

_FAULTS = (
    Fault(
        id="restic-server-needs-directory",
        first=_BETA,
        refuses=True,
        effect="restic is copied to /var/lib/one-remotes on the backup server, and backups fail "
        "unless that directory exists",
        remedy="As root on the server in RESTIC_SFTP_SERVER, unless it is a hypervisor: "
        "`install -d -o oneadmin /var/lib/one-remotes`, with RESTIC_SFTP_USER if that is set.",
        source="restic.rb of 7.5.80",
        verified="The driver names that directory in its error. Not run.",
        affects=(Selector("datastore", {"DS_MAD": "restic", "TEMPLATE/RESTIC_SFTP_SERVER": ".+"}),),
    ),
    Fault(
        id="drivers-directory-moves",
        first=_BETA,
        for_clients=True,
        effect="the drivers and remote hooks are in /var/lib/one-remotes on the hosts, and "
        "/var/tmp/one is no longer updated",
        remedy="Change that path in hooks, drivers of your own, and rules of AppArmor or SELinux.",
        source="OpenNebula/one, commit 82196ef2",
        verified="Measured on 7.5.80.",
    ),
)

SERIES = Series(
    "7.6",
    beta=_BETA,
    compared=_BETA,
    # share/install_gems at release-7.5.80. The beta has no platform notes.
    systems={
        _BETA: Systems(
            {
                "debian": ("12", "13"),
                "ubuntu": ("24.04", "26.04"),
                "rhel": ("9", "10"),
                "almalinux": ("9", "10"),
                "sles": ("15",),
                "opensuse-leap": ("16",),
                "centos": (),
            },
            unconfirmed={"sles": ("16",)},
        )
    },
    moved_drivers=MovedDrivers(
        "/var/tmp/one",  # noqa: S108 - the vendor's directory
        "/var/lib/one-remotes",
        ("vgpu", "vtpm_setup", "vnm/tproxy", "vnm/ip_netns_exec"),
    ),
    harmless=(
        Harmless(("VM/TEMPLATE/NIC/IP6",), _MOVED, new=""),
        Harmless(("VM/TEMPLATE/NIC/VROUTER_IP6*",), _MOVED, old=""),
    ),
    faults=_FAULTS,
    key_tables=("pki", "pki_issued"),
    interdependent={
        "vm_pool": "body LIKE '%<VROUTER_ID>%'",
        "vrouter_pool": "TRUE",
        "network_pool": "body LIKE '%<VROUTERS>%<ID>%</VROUTERS>%'",
    },
    downgrade=_BACK,
)
