"""Runs the copy of a single front-end's images over ssh, and shows its progress."""

import os
import re
from collections.abc import Callable
from contextlib import suppress

from onebaton import shell
from onebaton.cutover.new_nodes import NewNodes, explain_failure
from onebaton.model import SshTarget
from onebaton.process import ProgramError

BAR_WIDTH = 20
#: A line of ``copy_images.sh``, or of rsync: bytes, per cent, speed.
_DATASTORE = re.compile(r"^datastore=(\S+)", re.MULTILINE)
_PROGRESS = re.compile(r"([\d,]+) +(\d+)% +(\S+/s)")


class SshImages:
    """The part of the port ``StandBy`` that copies images."""

    def __init__(self, nodes: NewNodes) -> None:
        self._nodes = nodes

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
        nodes, what = self._nodes, f"copying the images to {node.name}"
        listing = shell.script("node/local_datastores.sh", database=nodes.database.name)
        directories = "" if is_last else nodes.run(source, listing, "listing the datastores")
        target = shell.script("cutover/image_target.sh", directories=directories)
        host_keys = nodes.run(node, target, "reading host keys")
        if not host_keys and not is_last:
            return
        script = shell.script(
            "cutover/copy_images.sh",
            address=node.address,
            ssh_port=nodes.ssh_port,
            new=node.name,
            database=nodes.database.name,
            is_shared="yes" if is_shared else "no",
            is_last="yes" if is_last else "no",
        )
        progress(what)
        with nodes.ssh.pipe(source, script, stdin=True, timeout_s=timeout_s) as pipe:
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
                raise explain_failure(error.completed, source, what) from None


def describe_progress(size: int, percent: int) -> str:
    bar = "#" * (BAR_WIDTH * percent // 100)
    return f"[{bar:.<{BAR_WIDTH}}] {percent} %, {size >> 20} MiB"
