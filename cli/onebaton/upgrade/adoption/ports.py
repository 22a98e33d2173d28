"""What a new release changes about a front-end's ports."""

from collections.abc import Iterator

from onebaton.core.config.packages import is_removed, with_successors
from onebaton.core.model.zone import GRPC_PORT
from onebaton.core.series.catalogue import supports_grpc
from onebaton.upgrade.adoption.survey import ForeignZone

FIREEDGE_PORT = 2616


def list_port_notes(found: ForeignZone, version: str) -> Iterator[str]:
    machine = found.machine
    if machine.sunstone_port and is_removed("opennebula-sunstone", version):
        yield (
            f"the Ruby Sunstone on port {machine.sunstone_port} ends with the upgrade: tell its "
            f"users to open port {FIREEDGE_PORT} of the virtual IP instead, where FireEdge serves"
        )
    needed = {}
    if supports_grpc(version):
        needed[f"port:{GRPC_PORT}"] = "oned's gRPC"
    if "opennebula-fireedge" in with_successors(machine.packages, version):
        needed[f"port:{FIREEDGE_PORT}"] = "FireEdge"
    for item in found.inventory.items:
        if item.id in needed and item.fate != "dropped":
            yield (
                f"OpenNebula {version} needs {item.id.replace(':', ' ')} for {needed[item.id]}, "
                f"and it is the {item.what}: move that service to another port, and run `adopt` "
                "again with --force"
            )
