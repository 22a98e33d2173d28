"""``oned``'s logs of several machines, merged by time. They are only read."""

import queue
import re
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from functools import lru_cache
from typing import NamedTuple

from onebaton.core import shell
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh

#: Lines read from each machine if no time is given.
LINES = 100
#: With --follow, lines are collected for this many seconds, and then sorted.
SORT_WINDOW_S = 1.0
READ_S = 300.0
FOLLOW_S = 7 * 86400.0
ERROR = "][E]: "
#: ``Sun Nov 22 14:22:17 2026 [Z0][RCM][I]: text``
_LINE = re.compile(r"\w{3} (\w{3} [ \d]\d [\d:]{8} \d{4}) (.*)")
#: ``1795357337.120011 fe1 oned[512]: [Z0][RCM][I]: text``; on standard output oned adds the time.
_JOURNAL_LINE = re.compile(r"(\d+)\.\d+ \S+ [^:]+: (?:\w{3} \w{3} [ \d]\d [\d:]{8} \d{4} )?(.*)")
#: The log has passwords, as ``oned`` writes its configuration there, and statements with data.
_SECRETS = (
    # Up to the next attribute: the password itself may hold commas and brackets.
    (re.compile(r"(PASSW\w*\s*=\s*).*?(?=,\s*[A-Z_]+\s*=|$)", re.IGNORECASE), r"\1***"),
    (re.compile(r"(SQL command was:?).*"), r"\1 ***"),
)


class LogLine(NamedTuple):
    """A line of a log; ``at`` is exact to the second."""

    at: float
    machine: str
    text: str


def read_logs(
    ssh: Ssh,
    machines: Sequence[SshTarget],
    *,
    lines: int = LINES,
    since: float | None = None,
    errors: bool = False,
    follow: bool = False,
    warn: Callable[[str], None],
) -> Iterator[LogLine]:
    """Read the logs of all machines at once, sorted by time; ``warn`` of each unreadable one."""
    script = shell.script(
        "machines/node/service/read_log.sh",
        since=int(since or 0),
        lines=lines if since is None else "+1",
        pattern=ERROR if errors else "",
        follow="yes" if follow else "no",
    )
    #: A text ends one machine's log. The reader warns of it, so that nothing is shown after ^C.
    entries: queue.SimpleQueue[LogLine | str] = queue.SimpleQueue()

    def listen(host: SshTarget) -> None:
        timeout_s, problem = FOLLOW_S if follow else READ_S, ""
        try:
            with ssh.pipe(host, script, stdin=False, timeout_s=timeout_s) as pipe:
                texts = (line.decode("utf-8", "replace").rstrip("\r\n") for line in pipe.stdout)
                for entry in parse(host.name, texts):
                    if entry.at >= (since or 0) and (not errors or ERROR in entry.text):
                        entries.put(entry)
                pipe.finish(timeout_s=READ_S, what="reading its log")
        except OnebatonError as error:
            problem = f"no log of {host.name}: {error.message}"
        finally:
            entries.put(problem)

    for host in machines:
        # A daemon: ^C does not wait for a machine that does not answer.
        threading.Thread(target=listen, args=(host,), daemon=True, name="log").start()
    left = len(machines)
    while left:
        batch: list[LogLine] = []
        until = time.monotonic() + SORT_WINDOW_S
        while left and (not follow or time.monotonic() < until):
            try:
                entry = entries.get(timeout=SORT_WINDOW_S if follow else None)
            except queue.Empty:
                break
            if isinstance(entry, LogLine):
                batch.append(entry)
                continue
            left -= 1
            if entry:
                warn(entry)
        yield from sorted(batch, key=lambda entry: entry.at)


def parse(machine: str, lines: Iterable[str]) -> Iterator[LogLine]:
    """Parse ``read_log.sh``'s output, hiding secrets. A line without a time takes the last one."""
    offset, at = "", 0.0
    for line in lines:
        if not offset:
            offset = line
            continue
        if found := _LINE.fullmatch(line):
            at = _seconds(f"{found[1]} {offset}")
        elif found := _JOURNAL_LINE.fullmatch(line):
            at = float(found[1])
        yield LogLine(at, machine, hide_secrets(found[2] if found is not None else line))


@lru_cache(1024)  # many lines have the same time
def _seconds(moment: str) -> float:
    return datetime.strptime(moment, "%b %d %H:%M:%S %Y %z").timestamp()


def hide_secrets(line: str) -> str:
    for pattern, replacement in _SECRETS:
        line = pattern.sub(replacement, line)
    return line
