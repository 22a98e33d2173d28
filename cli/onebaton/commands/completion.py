"""``completion``: what a shell offers when somebody presses the tab key.

The shell starts onebaton for each press, so this has to be fast: it only reads the commands' own
signatures and a few small files, and asks neither the zone nor the network.
"""

from __future__ import annotations

import contextlib
import importlib
import inspect
import json
import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, Literal, get_args, get_origin
from urllib.parse import unquote

import typer
from typer.models import ArgumentInfo

from onebaton.commands.options import new_app
from onebaton.model import MACHINES, short_name

app = new_app()
Shell = Literal["bash", "zsh", "fish"]
#: As in ``config/schema.py``, whose import would take too long.
DEFAULT_STATE = ".onebaton"
#: A line of ``cluster.yaml`` that names a folder.
_PLACE = re.compile(r"""^(state|local):[ \t]+["']?([^"'#\n]+)""", re.MULTILINE)
#: A text that may be typed, and what it means.
Offer = tuple[str, str]


@app.command()
def completion(
    shell: Annotated[Shell, typer.Argument(metavar="SHELL", help="bash, zsh or fish.")],
) -> None:
    """Print the script that completes onebaton's words in your shell.

    For bash, put this line into ~/.bashrc, and for zsh into ~/.zshrc, below `compinit`:
    eval "$(onebaton completion bash)"

    For fish: onebaton completion fish > ~/.config/fish/completions/onebaton.fish
    """
    from onebaton.report.console import show_line
    from onebaton.templates import part

    show_line(part("templates", "completion", f"onebaton.{shell}").read_text().rstrip())


def complete(shell: str, words: Sequence[str], commands: Mapping[str, tuple[str, str]]) -> str:
    """The completions for the shell's script, one a line.

    :param words: what follows ``onebaton``; the last one is still being typed.
    :param commands: as in ``main``.
    """
    *before, typed = words
    # Bash takes a "=" for a word of its own, other shells leave it within the word.
    before = [part for word in before for part in _split(word) if part != "="]
    *option, typed = _split(typed.removeprefix("=") if shell == "bash" else typed)
    start = f"{option[0]}=" if option else ""
    found = _offers([*before, *option], typed, commands)
    offers = [(f"{start}{value}", text) for value, text in found if value.startswith(typed)]
    if shell == "bash":
        return "\n".join(value for value, _ in offers)
    if shell == "zsh":
        offers = [(value.replace(":", r"\:"), text) for value, text in offers]
        return "\n".join(f"{value}:{text}" for value, text in offers)
    return "\n".join(f"{value}\t{text}" for value, text in offers)


def _split(word: str) -> list[str]:
    """``--option=value`` as two words."""
    return word.split("=", 1) if word.startswith("--") else [word]


def _offers(
    before: list[str], typed: str, commands: Mapping[str, tuple[str, str]]
) -> Iterator[Offer]:
    rest = before[1:] if before[:1] == ["help"] else before
    if not rest:
        yield from ((name, text) for name, (_, text) in commands.items())
    elif rest[0] in commands:
        found = importlib.import_module(f"onebaton.commands.{commands[rest[0]][0]}").app
        while isinstance(found, typer.Typer):
            inner = _commands_of(found)
            if rest and rest[0] in inner:
                found, rest = inner[rest[0]], rest[1:]
                continue
            if not rest:
                yield from ((name, _first_sentence(one.help)) for name, one in inner.items())
            # If no subcommand is named, the group's default command is meant.
            found = inner.get(getattr(found.info.cls, "default_command", ""))
        if found is not None:
            yield from _offers_of(found.callback, before, rest, typed)


def _commands_of(group: typer.Typer) -> dict[str, Any]:
    """Commands by name, and groups of them."""
    commands = {c.name or c.callback.__name__: c for c in group.registered_commands if c.callback}
    return commands | {str(g.name): g.typer_instance for g in group.registered_groups}


def _offers_of(
    function: Callable[..., Any], before: list[str], rest: list[str], typed: str
) -> Iterator[Offer]:
    """Offers for the options and arguments of a command.

    :param rest: the words behind its name.
    """
    options: dict[str, tuple[Any, Any]] = {}
    arguments = []
    for one in inspect.signature(function, eval_str=True).parameters.values():
        kind, info, *_ = get_args(one.annotation)
        if isinstance(info, ArgumentInfo):
            arguments.append((kind, info))
        else:
            names = "/".join([str(info.default), *info.param_decls]).split("/")
            options |= dict.fromkeys(names, (kind, info))
    with_value = {
        name for name, (kind, _) in options.items() if bool not in (kind, *get_args(kind))
    }
    if rest and rest[-1] in with_value:
        yield from _values(*options[rest[-1]], before)
    elif typed.startswith("-"):
        yield from ((name, _first_sentence(info.help)) for name, (_, info) in options.items())
        yield "--help", "Show this message and exit."
    else:
        given = [
            word
            for last, word in zip(["", *rest], rest, strict=False)
            if not word.startswith("-") and last not in with_value
        ]
        for kind, info in arguments[len(given) : len(given) + 1]:
            yield from _values(kind, info, before)


def _first_sentence(text: str | None) -> str:
    return " ".join((text or "").split()).partition(". ")[0].rstrip(".")


def _values(kind: Any, info: Any, before: list[str]) -> Iterator[Offer]:  # noqa: ANN401 - as typer has them
    """Values of an option or argument: a fixed choice, or names that a file here holds."""
    for one in (kind, *get_args(kind)):
        if get_origin(one) is Literal:
            yield from ((value, "") for value in get_args(one))
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
        yield from ((name, "") for name in sorted(_names(info.metavar, *_folders(before))))


def _names(what: str | None, state: Path, local: Path) -> Iterator[str]:
    """Names of nodes, images, runs or clones."""
    if what == "NODE":
        yield from (one["name"] for one in json.loads((local / MACHINES).read_text())["note"])
    elif what == "IMAGE":
        yield from (short_name(unquote(path.stem)) for path in (state / "images").glob("*.json"))
    elif what == "RUN":
        yield "last"
        yield from {path.stem for path in state.glob("reports/*.json")} | {
            path.name for path in state.glob("journal/*")
        }
    elif what == "CLONE":
        yield from (path.name for path in (local / "clones").iterdir())


def _folders(before: list[str]) -> tuple[Path, Path]:
    """The state's folder and the local one, as ``cluster.yaml`` or the options name them.

    Only these two lines are looked for: to read the whole file would take too long.
    """
    given = dict(pairwise(before))
    default = os.environ.get("ONEBATON_CONFIG", "cluster.yaml")
    config = Path(given.get("--config", given.get("-c", default)))
    state, local = _folders_in(config)
    if "--clone" in given:
        state, local = _folders_in(local / "clones" / given["--clone"] / "cluster.yaml")
    return Path(given.get("--state", state)), local


def _folders_in(config: Path) -> tuple[Path, Path]:
    def path(text: str) -> Path:
        return config.parent / os.path.expandvars(os.path.expanduser(text.strip()))  # noqa: PTH111 - pathlib raises for an unknown user

    found = dict(_PLACE.findall(config.read_text()))
    state = found.get("state", DEFAULT_STATE)
    return path(state), path(found.get("local", DEFAULT_STATE if "://" in state else state))
