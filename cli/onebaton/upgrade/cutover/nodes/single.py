"""Moves what a single front-end has: its address, its monitoring, its own VMs."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import Vip, xmlrpc_endpoint
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node.migration.rpc import api_on_node

#: Of ``one.datastore.update``: keep the other attributes.
_MERGE = 1


@dataclass(frozen=True)
class SshSingleFrontEnd:
    """The port ``SingleFrontEnd``. ``session`` returns ``user:password``."""

    nodes: NewNodes
    session: Callable[[], Secret]

    def assign_vips(self, old: SshTarget, vips: Sequence[Vip], *, is_routed: bool = False) -> None:
        cidrs = " ".join(vip.cidr for vip in vips)
        text = shell.script(
            "upgrade/cutover/nodes/assign_vips.sh", cidrs=cidrs, is_routed=int(is_routed)
        )
        self.nodes.run(old, text, "adding the virtual IP")

    def keep_hypervisor(self, old: SshTarget, objects: Sequence[str]) -> None:
        address = self.nodes.ssh.resolve(old.address)
        text = shell.script("upgrade/cutover/nodes/log_in_to_itself.sh", address=address)
        self.nodes.run(old, text, "logging in to the hypervisor")
        api = api_on_node(self.nodes, old, self.session())
        call = partial(api.request, xmlrpc_endpoint(old.name, self.nodes.port))
        for kind, _, number in (entry.partition(":") for entry in objects):
            if kind == "host":
                call("host.rename", int(number), address)
            else:
                call("datastore.update", int(number), f'BRIDGE_LIST = "{address}"', _MERGE)

    def track_changes(self, old: SshTarget, *, is_on: bool) -> None:
        text = shell.script(
            "upgrade/cutover/nodes/track_changes.sh", mode="track" if is_on else "untrack"
        )
        self.nodes.run(old, text, f"{'adding' if is_on else 'removing'} the change log")

    def move_monitoring(self, old: SshTarget) -> tuple[str, ...]:
        nodes = self.nodes
        text = self.nodes.script("upgrade/cutover/nodes/move_monitoring.sh")
        output = nodes.run(old, text, "restarting the monitoring agents", timeout_s=LONG_TIMEOUT_S)
        return tuple(sorted(output.splitlines()))
