"""The TCP ports on which a front-end listens (``listening.sh``)."""

#: From this port on, the kernel assigns ports, so they differ between machines.
FIRST_EPHEMERAL = 32768
#: Units that every image has.
_OF_IMAGE = ("ssh", "opennebula", "systemd-", "mariadb", "mysql")


def is_stable(port: int, unit: str) -> bool:
    """Whether clients of the cloud may rely on a port, unlike on those of NFS's helpers."""
    return port < FIRST_EPHEMERAL and not unit.startswith(("rpc", "systemd-")) and port != 111


def is_operator_port(port: int, unit: str) -> bool:
    return is_stable(port, unit) and not unit.startswith(_OF_IMAGE) and port != 22
