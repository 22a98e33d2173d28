"""A node on this machine that has no network at all. ssh reaches it through ``podman exec``."""

import contextlib
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.machines.platform.podman.adapter import BOOT_TIMEOUT_S, boot_container
from onebaton.machines.platform.podman.images import CHANGE_TIMEOUT_S, Podman

#: The longest time that the container, with its copy of the zone, can run.
LIFETIME_S = 6 * 3600
#: It only identifies the node to ssh. No packet leaves this machine for it.
ADDRESS = "127.18.0.11"
_ADMIT = """set -e
install -d -m 0700 /root/.ssh
install -d -m 0755 /run/sshd /var/lib/onebaton
printf '%s\\n' {key} > /root/.ssh/authorized_keys
# The first boot makes the same key.
systemctl is-system-running --wait >/dev/null 2>&1 || true
ssh-keygen -A
"""


@dataclass(frozen=True, slots=True)
class OfflineNode:
    """``proxy`` is ssh's ``ProxyCommand`` for it."""

    host: SshTarget
    proxy: str


@contextlib.contextmanager
def boot_offline(podman: Podman, image: str, *, cluster: str, key: str) -> Iterator[OfflineNode]:
    """Run an image for the block; the owner of the public ``key`` can log in as root."""
    # After a crash of this machine, nothing has removed the container of that run.
    own = f"--filter=label=onebaton.trial={cluster}"
    podman.run(["container", "prune", "--force", own], timeout_s=CHANGE_TIMEOUT_S)
    with boot_container(podman, image, cluster=cluster, lifetime_s=LIFETIME_S) as container:
        script = _ADMIT.format(key=shlex.quote(key))
        status, output = container.run(script, timeout_s=BOOT_TIMEOUT_S)
        if status != 0:
            raise StepFailedError(
                f"the container of {image} does not accept a key for ssh",
                details=output.splitlines()[-3:],
                resolution="Inspect the image with `podman run --systemd=always`.",
            )
        name, variables = container.name, (f"{k}={value}" for k, value in podman.env.items())
        command = ["env", *variables, podman.program, "exec", "-i", name, "/usr/sbin/sshd", "-i"]
        yield OfflineNode(SshTarget(name, ADDRESS, name), shlex.join(command).replace("%", "%%"))
