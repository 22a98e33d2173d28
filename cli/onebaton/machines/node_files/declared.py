"""Applies ``inventory.declared`` to a node: names, DNS, time, routes, mounts and links."""

from collections.abc import Sequence
from functools import partial

from onebaton.core import shell
from onebaton.core.config.inventory import DeclaredConfig
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh

TIMEOUT_S = 60.0


def apply_declared(ssh: Ssh, target: SshTarget, declared: DeclaredConfig) -> None:
    """Idempotent. The order matters: a mount may need a name, and a link a mount."""
    run = partial(ssh.run, target, timeout_s=TIMEOUT_S)
    lists = (declared.hosts, declared.routes, declared.nameservers, declared.search)
    if any(lists) or declared.time_servers:
        script = shell.script(
            "machines/node_files/declare.sh",
            hosts="\n".join(declared.hosts),
            routes="\n".join(declared.routes),
            nameservers=" ".join(map(str, declared.nameservers)),
            search=" ".join(declared.search),
            time_servers=" ".join(declared.time_servers),
        )
        what = "applying inventory.declared"
        run(shell.script("machines/node_files/install_declared.sh"), stdin=script, what=what)
    if declared.mounts:
        mount(ssh, target, [entry.fstab_line for entry in declared.mounts])
    if declared.links:
        links = "".join(f"{link.path}\n{link.target}\n" for link in declared.links)
        run(
            shell.script("machines/node_files/link.sh"),
            stdin=links,
            what="creating the declared links",
        )


def mount(ssh: Ssh, target: SshTarget, lines: Sequence[str]) -> None:
    """Mount these lines of fstab(5), now and at each boot."""
    try:
        ssh.run(
            target,
            shell.script("machines/node_files/mount.sh"),
            stdin="".join(f"{line}\n" for line in lines),
            timeout_s=TIMEOUT_S * len(lines),
            what="mounting file systems",
        )
    except StepFailedError as error:
        raise StepFailedError(
            f"{target.name} cannot mount a file system",
            details=error.details,
            resolution="Export it to the addresses of the new nodes. If the image lacks its "
            "client, declare the mount in inventory.declared.mounts, which bakes nfs-common and "
            "others, and bake again. On podman, mount it on the hosts instead, and add it to "
            "platform.volumes. To do without it, put mount:PATH into inventory.dropped.",
        ) from error
