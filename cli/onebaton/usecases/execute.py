"""``exec``: run a command on the leader or on another machine, with this terminal."""

import shlex
from collections.abc import Sequence

from onebaton.context.context import Context
from onebaton.core import shell
from onebaton.core.errors import UnavailableError
from onebaton.usecases.shared.observation import find_machines, select_machines


def execute(context: Context, words: Sequence[str], node: str | None, *, as_root: bool) -> int:
    """Returns the command's exit status."""
    host = select_machines(find_machines(context), node)[0] if node else context.find_servers()[0]
    if host is None:
        names = ", ".join(machine.name for machine in find_machines(context))
        raise UnavailableError(
            "no leader answers at the virtual IP with zone.credentials",
            resolution=f"Name a machine with --node: {names}.",
        )
    command = shlex.join(words or ["bash", "--login"])
    if not as_root:
        command = shell.script("machines/node/access/run_command.sh", words=command)
    return context.ssh.attach(host, command)
