"""The TCP ports on which a front-end listens (``listening.sh``)."""

EVERYWHERE = ("*", "0.0.0.0", "[::]")  # noqa: S104 - as ss prints them
#: From this port on, the kernel assigns ports, so they differ between machines.
FIRST_EPHEMERAL = 32768
#: OpenNebula's units that the image's recipe, ``oned`` or the leader's hook starts. Others that an
#: operator has enabled are items of the inventory, such as those of Prometheus.
OPENNEBULA_UNITS = frozenset(
    {
        "opennebula.service",
        *(f"opennebula-{name}.service" for name in ("flow", "gate", "form", "ks", "hem")),
        *(f"opennebula-{name}.service" for name in ("scheduler", "ssh-agent", "showback")),
        *(f"opennebula-{name}.service" for name in ("fireedge", "guacd", "sunstone", "novnc")),
        *("opennebula-showback.timer", "opennebula-ssh-socks-cleaner.timer"),
    }
)
#: Units that every image has.
_OF_IMAGE = {"ssh.service", "sshd.service", "ssh.socket", "mariadb.service", "mariadb.socket"}
_NFS_HELPERS = {"rpcbind.service", "rpcbind.socket", "rpc-statd.service"}


def is_stable(port: int, unit: str) -> bool:
    """Whether clients of the cloud may rely on a port, unlike on those of NFS's helpers."""
    is_resolver = unit == "systemd-resolved.service"
    return port < FIRST_EPHEMERAL and port != 111 and unit not in _NFS_HELPERS and not is_resolver


def is_operator_port(port: int, unit: str) -> bool:
    return is_stable(port, unit) and port != 22 and unit not in _OF_IMAGE | OPENNEBULA_UNITS
