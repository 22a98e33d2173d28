"""``logs``: ``oned``'s logs of all servers, merged by time."""

import time
from collections.abc import Iterable, Iterator, Sequence

from onebaton.context.context import Context
from onebaton.core.config.types import duration_s
from onebaton.core.errors import UsageError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.service.oned_log import LogLine, read_logs
from onebaton.usecases.shared.observation import find_machines, select_machines


def stream_logs(
    context: Context, node: str | None, since: str | None, *, errors: bool, follow: bool
) -> Iterator[str]:
    try:
        begin = time.time() - duration_s(since) if since is not None else None
    except ValueError as error:
        raise UsageError(f"--since: {error}", resolution="Give another time.") from None
    chosen, warn = select_machines(find_machines(context), node), context.reporter.warn
    lines = read_logs(context.ssh, chosen, since=begin, errors=errors, follow=follow, warn=warn)
    yield from format_lines(lines, chosen)


def format_lines(lines: Iterable[LogLine], machines: Sequence[SshTarget]) -> Iterator[str]:
    width = max(len(machine.name) for machine in machines)
    for line in lines:
        moment = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(line.at))
        yield f"{moment}  {line.machine:<{width}}  {line.text}"
