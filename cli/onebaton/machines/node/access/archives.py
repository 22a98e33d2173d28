"""Reads archives with secrets from machines. They stay in memory, and no error shows them."""

import os
from contextlib import suppress
from functools import partial

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Pipe
from onebaton.machines.node.access.ssh import Ssh

LIMIT_BYTES = 64 * 1024 * 1024
TIMEOUT_S = 60.0


def read_archive(
    ssh: Ssh,
    source: SshTarget,
    script: str,
    what: str,
    *,
    stdin: bytes = b"",
    timeout_s: float = TIMEOUT_S,
) -> bytes:
    """The output of a script; StepFailedError if it fails or exceeds :data:`LIMIT_BYTES`."""
    # By pipe() and not run(), whose errors show the output.
    packed = bytearray()
    timeout_s *= ssh.deadline_factor
    with (
        ssh.pipe(source, script, stdin=True, timeout_s=timeout_s) as pipe,
        in_background(partial(_feed, pipe, stdin)),
    ):
        while part := os.read(pipe.stdout.fileno(), 1 << 20):
            packed += part
            if len(packed) > LIMIT_BYTES:
                raise StepFailedError(
                    f"{what}: more than {LIMIT_BYTES >> 20} MiB",
                    resolution="Move large files out of /etc/one, out of .one, .ssh and remotes in "
                    "/var/lib/one, and out of what inventory.carried names.",
                )
        pipe.finish(timeout_s=timeout_s, what=what)
    return bytes(packed)


def _feed(pipe: Pipe, content: bytes) -> None:
    """Write the script's input. If it has already exited, its status gives the reason."""
    with suppress(BrokenPipeError), pipe.stdin as stream:
        stream.write(content)
