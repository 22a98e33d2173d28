"""Shell scripts that run on other machines, in files beside the module that sends them.

A script names its parameters in a line like ``: "${vip:?}" "${port:?}"``, and includes functions of
another file with ``source unit.sh``; shellcheck understands both. On the machine it runs under
``bash -euo pipefail``. SQL is in such files too; ``machines/node/database/mariadb.py`` fills it in.
"""

import re
import shlex
from collections.abc import Mapping
from functools import cache
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]
_COMMENT = {".sh": "#", ".sql": "--", ".rb": "#", ".awk": "#"}
#: Read at import: a run needs them until it ends, even if the package is updated meanwhile.
_FILES = {
    path: path.read_text(encoding="utf-8")
    for suffix in _COMMENT
    for path in _PACKAGE.rglob(f"*{suffix}")
}
#: The first line of a script, and the only comment that is sent.
_NAME_LINE = re.compile(r"^# ([\w/]+/\w+\.sh)$", re.MULTILINE)
_PARAMETERS_LINE = re.compile(r'^: "\$\{.*', re.MULTILINE)

#: Precedes a script, on one line: writes the number of the line that aborts it to standard error.
#: The trap is silent unless the main shell is about to exit, and if standard error is redirected to
#: standard output. It writes from a subshell, so that a broken pipe cannot prevent an EXIT trap.
#: The number is relative, because versions of bash differ in the first number of ``-c``.
TRACE = (
    "set -E; trap '[[ $BASHPID != $$ || $- != *e* || /dev/fd/2 -ef /dev/fd/1 ]] || "
    """(echo "onebaton-failed-line=$((LINENO - '$LINENO'))" >&2) || :' ERR"""
)
_TRACED = re.compile(r"onebaton-failed-line=(-?\d+)\n?")
#: One command, with the lines that continue it.
_COMMAND = re.compile(r"(?:.*(?:\\|\||&&)\n)*.*\n")


def script(name: str, known: Mapping[str, object] | None = None, /, **parameters: object) -> str:
    """The text of a script, after its name and its parameters.

    Process lists show this text, so a secret is never a parameter: it goes through standard input.

    :param name: path below the package, e.g. ``machines/node/service/cut_off.sh``.
    :param known: values for the parameters that it names and that are not given.
    :raises TypeError: if these are not exactly the parameters that the script names.
    """
    text = text_of(name)
    named = parameters_of(name)
    parameters = {k: value for k, value in (known or {}).items() if k in named} | parameters
    if named != parameters.keys():
        raise TypeError(f"{name} takes {sorted(named)}, and was given {sorted(parameters)}")
    values = (f"{key}={shlex.quote(str(value))}\n" for key, value in parameters.items())
    return f"# {name}\n{''.join(values)}{text}"


def locate_failure(text: str, stderr: str) -> tuple[str, str]:
    """Return a script's own error output, and its failing line as written, for messages.

    Without a traced line (after ``exit`` or a timeout), the script is only named.
    """
    names = _NAME_LINE.findall(text)
    first, _, rest = text.strip().partition("\n")
    beginning = f"{first} …" if rest else first
    location = f"script: {', '.join(names) or beginning}"
    traced = _TRACED.search(stderr)
    number = int(traced[1]) if traced else 0
    for command in _COMMAND.findall(f"{text}\n"):
        if 0 < number <= command.count("\n"):
            file = "".join(f" in {name}" for name in names if command in text_of(name))
            line = " ".join(command.replace("\\\n", " ").split())
            location = f"failing line{file}: {line}"
        number -= command.count("\n")
    return _TRACED.sub("", stderr), location


def read_pairs(output: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in output.splitlines() if "=" in line)


def parameters_of(name: str) -> set[str]:
    lines = "".join(_PARAMETERS_LINE.findall(text_of(name)))
    return set(re.findall(r"\$\{(\w+)", lines))


@cache
def text_of(name: str | Path) -> str:
    """A file without comments, with the files that it sources put in their place."""
    path = (_PACKAGE / name).resolve()
    text = re.sub(rf"^\s*{_COMMENT[path.suffix]}.*\n", "", _FILES[path], flags=re.MULTILINE)
    return re.sub(
        r"^source (\S+)\n", lambda found: text_of(path.parent / found[1]), text, flags=re.MULTILINE
    )
