"""What onebaton knows about other people's services. An unknown one is a decision."""

import re
from collections.abc import Callable
from functools import cache

from onebaton.core.templates import part
from onebaton.upgrade.adoption.debian import match_names

UNKNOWN = (
    "onebaton does not know this service. Bake it only if it may run on the old and the new "
    "machines at once"
)
#: The names of packages, units and entries of /etc that a second machine must not simply share.
_DANGERS = {
    "it claims an address, for which new nodes and retired machines would compete. Put the address "
    "into zone.more_vips instead, and disable the service on the old machines": match_names(
        "keepalived* ucarp* vrrpd* vip-manager* frr* bird* quagga* exabgp* gobgp*"
    ),
    "it makes the machine a member of another cluster, which a new node has to join under its own "
    "name": match_names(
        """corosync* pacemaker* pcs pcsd* heartbeat* ha.d drbd* dlm* ctdb* ocfs2* o2cb* etcd*
        consul* nomad* zookeeper* patroni* kubelet* kubernetes k3s* rancher glusterd*
        glusterfs-server ceph-mon* ceph-osd* ceph-mgr* ceph-mds* linstor-controller*
        linstor-satellite*"""
    ),
    "it gives the machine an identity, which a new node must not share with it": match_names(
        """krb5.keytab hostid iscsi iscsid* open-iscsi* nvme wireguard* wg-quick* openvpn* ipsec*
        strongswan* swanctl tinc* tailscale* zerotier* netbird* teleport* salt salt-minion* puppet*
        chef* sssd* ipa wazuh* ossec*"""
    ),
}
_SNAP_UNIT = re.compile(r"((?:var-lib-snapd-)?snap-).*\.mount|(snap\.([\w-]+)\.).*")
#: Snaps with services that Ubuntu installs by itself.
_SYSTEM_SNAPS = ("lxd", "amazon-ssm-agent", "canonical-livepatch")


def find_danger(*names: str) -> str:
    """Why what has one of these names must not be copied; empty if no reason is known."""
    return next((why for why, matches in _DANGERS.items() if any(map(matches, names))), "")


def is_harmless(unit: str) -> bool:
    """Judge a package's unit by its name. An operator's own unit can have any name."""
    return _match_harmless()(unit)


@cache
def _match_harmless() -> Callable[[str], bool]:
    text = part("packer", "files/usr/share/onebaton/harmless-units").read_text("utf-8")
    return match_names(re.sub(r"#.*", "", text))


def match_snap(unit: str) -> tuple[str, str] | None:
    """Return a pattern for snapd's unit that outlasts a refresh, and the doubt about it."""
    if (found := _SNAP_UNIT.fullmatch(unit)) is None:
        return None
    if found[1]:
        return f"{found[1]}*.mount", ""
    doubt = f"new nodes have no snaps: to keep {found[3]}, bake Debian's package of it"
    return f"{found[2]}*", "" if found[3] in _SYSTEM_SNAPS else doubt


def list_unit_files(unit: str) -> list[str]:
    """Where an operator's unit is defined, and the service that a timer or a socket starts."""
    names = (unit, f"{unit.rpartition('.')[0]}.service")
    templates = (re.sub(r"@.*\.", "@.", name) for name in names)
    directories = ("/etc/systemd/system", "/usr/local/lib/systemd/system")
    return [f"{at}/{name}" for name in dict.fromkeys((*names, *templates)) for at in directories]
