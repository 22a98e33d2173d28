"""``completion``: what a shell offers when the tab key is pressed.

The shell starts onebaton for each press, so this has to be fast: it only reads the commands'
parameters and a few small files, and asks neither the zone nor the network.
"""

import contextlib
import importlib
import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import unquote

import typer
from typer.core import TyperCommand, TyperGroup, TyperOption

from onebaton.commands.framework import new_app, print_lines
from onebaton.core.options import MACHINES
from onebaton.core.templates import part

app = new_app()
Shell = Literal["bash", "zsh", "fish"]
#: As in ``core/config/schema.py``, whose import would take too long.
DEFAULT_STATE = ".onebaton"
#: A line of ``cluster.yaml`` that names a directory.
_PLACE = re.compile(r"""^(state|local):[ \t]+["']?([^"'#\n]+)""", re.MULTILINE)
#: A text that may be typed, and what it means.
Offer = tuple[str, str]


@app.command()
def completion(
    shell: Annotated[Shell, typer.Argument(metavar="SHELL", help="bash, zsh or fish.")],
) -> None:
    """Print the script that completes onebaton's commands in your shell.

    For bash, put this line into ~/.bashrc, and for zsh into ~/.zshrc, below `compinit`:
    eval "$(onebaton completion bash)"

    For fish: onebaton completion fish > ~/.config/fish/completions/onebaton.fish
    """
    print_lines([part("templates", "completion", f"onebaton.{shell}").read_text().rstrip()])


def complete(shell: str, words: Sequence[str], commands: Mapping[str, tuple[str, str]]) -> str:
    """The completions for the shell's script, one a line.

    :param words: what follows ``onebaton``; the last one is still being typed.
    :param commands: as in ``main``.
    """
    *before, typed = words
    # Bash takes a "=" for a word of its own, other shells leave it within the word.
    before = [piece for word in before for piece in _split(word) if piece != "="]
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
    """Split ``--option=value`` into two words."""
    return word.split("=", 1) if word.startswith("--") else [word]


def _offers(
    before: list[str], typed: str, commands: Mapping[str, tuple[str, str]]
) -> Iterator[Offer]:
    rest = before[1:] if before[:1] == ["help"] else before
    if not rest:
        yield from ((name, text) for name, (_, text) in commands.items())
    elif rest[0] in commands:
        module = importlib.import_module(f"onebaton.commands.{commands[rest[0]][0]}")
        found: Any = typer.main.get_command(module.app)
        while isinstance(found, TyperGroup):
            if rest and rest[0] in found.commands:
                found, rest = found.commands[rest[0]], rest[1:]
                continue
            if not rest:
                yield from (
                    (name, _first_sentence(one.help)) for name, one in found.commands.items()
                )
            # If no subcommand is named, the group's default command is meant.
            found = found.commands.get(getattr(found, "default_command", ""))
        if found is not None:
            yield from _offers_of(found, before, rest, typed)


def _offers_of(
    command: TyperCommand, before: list[str], rest: list[str], typed: str
) -> Iterator[Offer]:
    """Offers for the options and arguments of a command; ``rest`` follows its name."""
    declared = [one for one in command.params if isinstance(one, TyperOption)]
    options = {name: one for one in declared for name in (*one.opts, *one.secondary_opts)}
    valued = {name: option for name, option in options.items() if not option.is_flag}
    if rest and rest[-1] in valued:
        expected: Sequence[Any] = [valued[rest[-1]]]
    elif typed.startswith("-"):
        yield from ((name, _first_sentence(option.help)) for name, option in options.items())
        yield "--help", "Show this message and exit."
        return
    else:
        given = sum(word[:1] != "-" and last not in valued for last, word in pairwise(["", *rest]))
        expected = [one for one in command.params if one not in declared][given : given + 1]
    for parameter in expected:
        items = parameter.shell_complete(typer.Context(command), "")
        yield from ((item.value, "") for item in items if item.value)
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
            yield from (
                (name, "") for name in sorted(_names(parameter.metavar, *_directories(before)))
            )


def _first_sentence(text: str | None) -> str:
    return " ".join((text or "").split()).partition(". ")[0].rstrip(".")


def _names(what: str | None, state: Path, local: Path) -> Iterator[str]:
    """Names of nodes, images, runs or clones."""
    if what == "NODE":
        yield from (one["name"] for one in json.loads((local / MACHINES).read_text())["note"])
    elif what == "IMAGE":
        from onebaton.core.model.image import short_name

        yield from (short_name(unquote(path.stem)) for path in (state / "images").glob("*.json"))
    elif what == "RUN":
        yield "last"
        yield from {path.stem for path in state.glob("reports/*.json")} | {
            path.name for path in state.glob("journal/*")
        }
    elif what == "CLONE":
        yield from (path.name for path in (local / "clones").iterdir())


def _directories(before: list[str]) -> tuple[Path, Path]:
    """The state's directory and the local one, as ``cluster.yaml`` or the options name them.

    Only these two lines are looked for: to read the whole file would take too long.
    """
    given = dict(pairwise(before))
    default = os.environ.get("ONEBATON_CONFIG", "cluster.yaml")
    config = Path(given.get("--config", given.get("-c", default)))
    state, local = _directories_in(config)
    if "--clone" in given:
        state, local = _directories_in(local / "clones" / given["--clone"] / "cluster.yaml")
    return Path(given.get("--state", state)), local


def _directories_in(config: Path) -> tuple[Path, Path]:
    def path(text: str) -> Path:
        return config.parent / os.path.expandvars(os.path.expanduser(text.strip()))  # noqa: PTH111 - pathlib raises for an unknown user

    found = dict(_PLACE.findall(config.read_text()))
    state = found.get("state", DEFAULT_STATE)
    return path(state), path(found.get("local", DEFAULT_STATE if "://" in state else state))
