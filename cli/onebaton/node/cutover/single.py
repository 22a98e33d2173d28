"""Moves what a single front-end has: its address, its monitoring, its images, its own VMs."""

import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from onebaton import shell
from onebaton.model.node import SshTarget
from onebaton.model.secret import Secret
from onebaton.model.zone import Vip, xmlrpc_endpoint
from onebaton.node.access.script_errors import explain_failure
from onebaton.node.access.ssh import Ssh
from onebaton.node.cutover.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.node.cutover.rpc import api_on_node
from onebaton.process import ProgramError

BAR_WIDTH = 20
#: A line of ``image_transfer.sh``, or of rsync: bytes, per cent, speed.
_DATASTORE = re.compile(r"^datastore=(\S+)", re.MULTILINE)
_PROGRESS = re.compile(r"([\d,]+) +(\d+)% +(\S+/s)")
#: Of ``one.datastore.update``: keep the other attributes.
_MERGE = 1


@dataclass(frozen=True)
class SshSingleFrontEnd:
    """The port ``SingleFrontEnd``. ``session`` returns ``user:password``."""

    nodes: NewNodes
    session: Callable[[], Secret]

    def assign_vips(self, old: SshTarget, vips: Sequence[Vip], *, is_routed: bool = False) -> None:
        cidrs = " ".join(vip.cidr for vip in vips)
        text = shell.script("node/cutover/assign_vips.sh", cidrs=cidrs, is_routed=int(is_routed))
        self.nodes.run(old, text, "adding the virtual IP")

    def keep_hypervisor(self, old: SshTarget, objects: Sequence[str]) -> None:
        address = self.nodes.ssh.resolve(old.address)
        text = shell.script("node/cutover/log_in_to_itself.sh", address=address)
        self.nodes.run(old, text, "logging in to the hypervisor")
        api = api_on_node(self.nodes, old, self.session())
        call = partial(api.request, xmlrpc_endpoint(old.name, self.nodes.port))
        for kind, _, number in (entry.partition(":") for entry in objects):
            if kind == "host":
                call("host.rename", int(number), address)
            else:
                call("datastore.update", int(number), f'BRIDGE_LIST = "{address}"', _MERGE)

    def track_changes(self, old: SshTarget, *, is_on: bool) -> None:
        text = shell.script("node/cutover/track_changes.sh", mode="track" if is_on else "untrack")
        self.nodes.run(old, text, f"{'adding' if is_on else 'removing'} the change log")

    def move_monitoring(self, old: SshTarget) -> tuple[str, ...]:
        nodes = self.nodes
        text = self.nodes.script("node/cutover/move_monitoring.sh")
        output = nodes.run(old, text, "restarting the monitoring agents", timeout_s=LONG_TIMEOUT_S)
        return tuple(sorted(output.splitlines()))

    def copy_images(
        self,
        source: SshTarget,
        node: SshTarget,
        *,
        is_shared: bool,
        is_last: bool,
        progress: Callable[[str], None],
        timeout_s: float,
    ) -> None:
        nodes, what = self.nodes, f"copying the images to {node.name}"
        listing = self.nodes.script("node/inspection/local_datastores.sh")
        directories = "" if is_last else nodes.run(source, listing, "listing the datastores")
        target = shell.script("node/cutover/image_target.sh", directories=directories)
        host_keys = nodes.run(node, target, "reading host keys")
        if not host_keys and not is_last:
            return
        script = self.nodes.script(
            "node/cutover/copy_images.sh",
            address=node.address,
            new=node.name,
            is_shared="yes" if is_shared else "no",
            is_last="yes" if is_last else "no",
        )
        run_image_copy(
            nodes.ssh,
            source,
            script,
            host_keys=host_keys,
            what=what,
            progress=progress,
            timeout_s=timeout_s,
        )


def run_image_copy(
    ssh: Ssh,
    old: SshTarget,
    script: str,
    *,
    host_keys: str,
    what: str,
    progress: Callable[[str], None],
    timeout_s: float,
) -> None:
    """Run a script that uses ``image_transfer.sh``, and show its progress."""
    progress(what)
    with ssh.pipe(old, script, stdin=True, timeout_s=timeout_s) as pipe:
        # Without local images the script ends before it reads them.
        with suppress(BrokenPipeError), pipe.stdin:
            pipe.stdin.write(host_keys.encode())
        datastore = ""
        while output := os.read(pipe.stdout.fileno(), 1 << 16).decode("ascii", "replace"):
            datastore = (datastore, *_DATASTORE.findall(output))[-1]
            for size, percent, speed in _PROGRESS.findall(output)[-1:]:
                done = describe_progress(int(size.replace(",", "")), int(percent))
                progress(f"{what}: datastore {datastore} {done}, {speed}")
        try:
            pipe.finish(timeout_s=30, what=what)
        except ProgramError as error:
            raise explain_failure(error.completed, old, what) from None


def describe_progress(size: int, percent: int) -> str:
    bar = "#" * (BAR_WIDTH * percent // 100)
    return f"[{bar:.<{BAR_WIDTH}}] {percent} %, {size >> 20} MiB"
