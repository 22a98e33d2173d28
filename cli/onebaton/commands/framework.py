"""What all commands share: their common options, the prompt, and how a result is shown."""

import contextlib
import functools
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, Protocol, TypeVar, runtime_checkable

import typer
from typer.core import TyperCommand, TyperGroup

from onebaton.core.errors import InterruptedRunError, OnebatonError, Status, UsageError
from onebaton.core.options import DEFAULT_CONFIG, SHARED_OPTIONS, Options
from onebaton.core.util.output import has_no_reader
from onebaton.output.report import console
from onebaton.output.report.console import is_live

if TYPE_CHECKING:
    from onebaton.output.report.tables import Shown

F = TypeVar("F", bound=Callable[..., "Answer"])
#: Its ``obj`` is the :class:`~onebaton.context.context.Context` of the command.
Call = typer.Context
HELP = ["-h", "--help"]
#: What typer raises for a wrong command line; its module differs between releases.
ParserError: type[Exception] = typer.BadParameter.__bases__[0]
PlatformName = Literal["podman", "aws", "kvm", "module"]
Config = Annotated[
    Path,
    typer.Option("--config", "-c", envvar="ONEBATON_CONFIG", help="The cluster's configuration."),
]
State = Annotated[
    str | None, typer.Option(help="Directory or s3://BUCKET/PREFIX; overrides `state`.")
]
Version = Annotated[
    str | None,
    typer.Option(
        envvar="ONEBATON_VERSION",
        help="OpenNebula release, or a series for its newest; overrides `image.version`.",
    ),
]
SignKey = Annotated[
    str | None,
    typer.Option(
        metavar="SOURCE", help="Sign the plan with this Ed25519 key (PEM): a file, or env:NAME."
    ),
]


def _shared(
    *,
    config: Config = DEFAULT_CONFIG,
    clone: Annotated[
        str | None,
        typer.Option("--clone", metavar="CLONE", help="Work on this clone of the zone instead."),
    ] = None,
    version: Version = None,
    cut: Annotated[
        Literal["auto", "stand-by", "offline"] | None,
        typer.Option(
            metavar="auto|stand-by|offline",
            help="How a schema change is carried out; overrides `rollout.cut`.",
        ),
    ] = None,
    accept_loss: Annotated[
        list[str] | None,
        typer.Option(
            metavar="TABLE|FILE|ITEM",
            help="Accept this loss: rows of a table, the changes in a file, or an item such "
            "as hypervisor:kvm3. Each refusal names the value to use. Can be repeated.",
        ),
    ] = None,
    plan: Annotated[
        Path | None,
        typer.Option(help="Carry out exactly this plan, which `plan --out` wrote."),
    ] = None,
    until: Annotated[
        Literal["provisioned", "prepared", "held", "cut", "joined", "handed-over", "retired"]
        | None,
        typer.Option(
            metavar="STAGE",
            help="Stop after this stage, with status 0. A roll has the stages provisioned, joined, "
            "handed-over and retired. The last one destroys the old nodes that onebaton created, "
            "but never an adopted machine. A cut-over has provisioned, prepared, held, cut and "
            "joined.",
        ),
    ] = None,
    interrupt_operations: Annotated[
        bool,
        typer.Option(
            "--interrupt-operations",
            help="In an emergency: wait only 15 s for operations that cannot be handed over. "
            "An interruption can pause a guest or damage a disk.",
        ),
    ] = False,
    state: State = None,
    break_lock: Annotated[
        bool,
        typer.Option(
            "--break-lock", help="Take the lock from another run. Make sure that it has ended."
        ),
    ] = False,
    plain: Annotated[
        bool | None,
        typer.Option(
            help="Print log lines instead of a live status line. Default: without a terminal."
        ),
    ] = None,
    verbose: Annotated[
        bool, typer.Option("--verbose", help="Show everything: each wait, probe and passed check.")
    ] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    json: Annotated[bool, typer.Option("--json", help="Print the result as JSON.")] = False,
) -> "_Invocation":
    accepted = tuple(accept_loss or ())
    options = Options(
        config,
        version,
        state,
        break_lock,
        cut,
        accepted,
        clone,
        plan,
        until=until,
        interrupts_operations=interrupt_operations,
    )
    return _Invocation(options, plain, verbose, yes, json)


@dataclass(frozen=True, slots=True)
class _Invocation:
    options: Options
    plain: bool | None
    verbose: bool
    yes: bool
    json: bool


@runtime_checkable
class Judged(Protocol):
    """A view that says whether something is wrong. Its text and its JSON show the same fields."""

    @property
    def exit_status(self) -> Status: ...


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of a command.

    :param shown: a view, a line, a file's content, lines as they come, or a function whose view is
        refreshed until ^C.
    :param ends: the exit status, or an error that is shown after the result. A ``Judged`` view
        needs none.
    :param empty: shown in place of an empty table.
    :param is_endless: ^C is the way to end it, and no failure.
    :param is_detailed: as with ``--verbose``.
    """

    shown: "Shown | str | bytes | Iterator[str] | Callable[[], Shown] | None"
    ends: int | OnebatonError | None = None
    empty: str = ""
    is_endless: bool = False
    is_detailed: bool = False


def _shared_command() -> TyperCommand:
    """Built for each call: typer's callback remembers the values of its last one."""
    app = typer.Typer(add_completion=False)
    app.command()(_shared)
    return typer.main.get_command(app)  # type: ignore[return-value] # its base class is private


@functools.cache
def _shared_options() -> list[Any]:
    return _shared_command().params


def command(app: typer.Typer, words: str, **parsing: bool) -> Callable[[F], F]:
    """Add a command that works on a zone, with the parameters of :func:`_shared` that it takes."""
    names = {"config", "state", "plain", "verbose", *SHARED_OPTIONS[words].split()}
    if "break_lock" in names:
        names.add("yes")

    class Command(TyperCommand):
        def __init__(self, *args: Any, **settings: Any) -> None:  # noqa: ANN401 - typer's
            super().__init__(*args, **settings)
            self.params += [option for option in _shared_options() if option.name in names]

        def invoke(self, ctx: Any) -> None:  # noqa: ANN401 - its class differs between releases
            given = {option: ctx.params.pop(option) for option in names}
            _run(ctx.invoke(_shared_command().callback, **given), ctx, super().invoke, words)

    return app.command(words.rsplit(maxsplit=1)[-1], cls=Command, context_settings=parsing)


def _run(given: _Invocation, call: Call, invoke: Callable[[Call], Answer], words: str) -> None:
    from onebaton.context.context import Context
    from onebaton.usecases.shared.change.state_copy import recover_state
    from onebaton.usecases.shared.target.series import resolve_series

    def confirm(question: str, word: str) -> None:
        if not given.yes:
            reporter.progress("")
            ask(question, word)

    call.meta["yes"] = given.yes
    with contextlib.ExitStack() as closing:
        try:
            with console.open_reporter(plain=given.plain, verbose=given.verbose) as reporter:
                options = resolve_series(given.options, reporter)
                call.obj = closing.enter_context(Context(options, reporter, confirm))
                recover_state(call.obj, words)
                answer = invoke(call)
            try:
                _show(answer, given, reporter)
            except KeyboardInterrupt:
                if not answer.is_endless:
                    raise
        except OnebatonError as error:
            if given.options.selection and error.resolution and error.status in _ABOUT_ZONE:
                error.resolution += f"\nCommands for this zone need: {given.options.selection}"
            raise
    if isinstance(answer.ends, OnebatonError):
        raise answer.ends
    judged = answer.shown.exit_status if isinstance(answer.shown, Judged) else Status.OK
    raise typer.Exit(answer.ends or judged)


#: Errors whose remedy may be another command on the same zone.
_ABOUT_ZONE = (
    Status.STEP_FAILED,
    Status.REFUSED,
    Status.UNREADABLE,
    Status.UNAVAILABLE,
    Status.LOCKED,
)


def _show(answer: Answer, given: _Invocation, printed: console.Transcript) -> None:
    shown = answer.shown if answer.shown or given.json else answer.empty or answer.shown
    if isinstance(shown, str | Iterator):
        print_lines([shown] if isinstance(shown, str) else shown)
    elif isinstance(shown, bytes):
        sys.stdout.buffer.write(shown)
    elif callable(shown):
        if given.json:
            raise UsageError("--json cannot be combined with --watch", resolution="Leave one out.")
        console.show_refreshing(shown, every_s=2.0)
    elif shown is not None:
        verbose = given.verbose or answer.is_detailed
        console.show(shown, as_json=given.json, verbose=verbose, printed=printed)


def print_lines(lines: Iterable[str]) -> None:
    for line in lines:
        console.show_line(line)
        if has_no_reader():
            return


def plan_viewer(call: Call) -> "Callable[[Shown], None] | None":
    """Shows a plan before its prompt; ``None`` if there is nobody to ask."""
    is_asked = not call.meta["yes"] and is_live(os.environ, sys.stdin, sys.stderr)
    return _show_plan if is_asked else None


def _show_plan(view: "Shown") -> None:
    """Show the plan on standard error: standard output is for the result alone."""
    with contextlib.redirect_stdout(sys.stderr):
        console.show(view)
        sys.stdout.write("\n")


def pending_if(condition: object) -> Status:
    return Status.CHANGES_PENDING if condition else Status.OK


def ask(question: str, word: str) -> None:
    """Prompt; see :data:`onebaton.context.local.Confirm`."""
    if not sys.stdin.isatty():
        raise UsageError(
            f"this would {question}, and there is no terminal to ask on",
            resolution="Run it again with --yes.",
        )
    prompt = f"{question[0].upper()}{question[1:]}?"
    try:
        if word:
            is_sure = typer.prompt(f"{prompt}\nType {word} to agree", err=True) == word
        else:
            is_sure = typer.confirm(prompt, err=True)
    except typer.Abort:
        typer.echo(err=True)
        is_sure = False
    if not is_sure:
        raise InterruptedRunError("nothing was changed")


def new_app(default: str = "") -> typer.Typer:
    """An app without rich, which is slow to import, and without tracebacks that show variables.

    :param default: the command to run if none is named.
    """

    class Group(TyperGroup):
        default_command = default

        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 - as above
            if default and (not args or args[0] not in (*self.commands, *HELP)):
                args = [default, *args]
            return super().parse_args(ctx, args)

    return typer.Typer(
        cls=Group,
        # With a callback, the command is named even if there is only one.
        callback=lambda: None,
        add_completion=False,
        context_settings={"help_option_names": HELP},
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        pretty_exceptions_show_locals=False,
    )


def parse_and_run(app: typer.Typer, argv: Sequence[str]) -> int:
    """Run a command line; returns its exit status, or raises UsageError."""
    try:
        return app(args=[*argv], prog_name="onebaton", standalone_mode=False) or Status.OK
    except ParserError as error:
        text = error.format_message()  # type: ignore[attr-defined] # known at run time only
        text = text.removesuffix(".").replace("Value error, ", "")
        context = error.ctx  # type: ignore[attr-defined] # known at run time only
        words = context.command_path if context is not None else "onebaton"
        raise UsageError(
            f"{text[:1].lower()}{text[1:]}", resolution=f"See: {words} --help"
        ) from None
