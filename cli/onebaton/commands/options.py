"""Options that several commands share, and how a command's function is given them."""

import inspect
import re
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple, NoReturn, TypeVar

import typer
from typer.core import TyperGroup

from onebaton.errors import InterruptedRunError, OnebatonError, Status, UsageError

if TYPE_CHECKING:
    from onebaton.cluster import Options
    from onebaton.report.tables import Shown

F = TypeVar("F", bound=Callable[..., object])
DEFAULT_CONFIG = Path("cluster.yaml")
PlatformName = Literal["podman", "aws", "kvm", "module"]
Config = Annotated[
    Path,
    typer.Option("--config", "-c", envvar="ONEBATON_CONFIG", help="The cluster's configuration."),
]
State = Annotated[
    str | None,
    typer.Option("--state", help="Folder or s3://BUCKET/PREFIX; overrides `state`."),
]
Version = Annotated[
    str | None,
    typer.Option(
        "--version",
        envvar="ONEBATON_VERSION",
        help="OpenNebula version; overrides `image.version`.",
    ),
]


@contextmanager
def open_options(
    *,
    config: Config = DEFAULT_CONFIG,
    clone: Annotated[
        str | None,
        typer.Option("--clone", metavar="CLONE", help="Work on this clone of the zone instead."),
    ] = None,
    version: Version = None,
    cut: Annotated[
        Literal["auto", "stand-by", "plain"] | None,
        typer.Option(
            "--cut",
            help="How a change of the database schema is carried out; overrides `rollout.cut`.",
        ),
    ] = None,
    accept_loss: Annotated[
        list[str] | None,
        typer.Option(
            "--accept-loss",
            metavar="TABLE|FILE|ITEM",
            help="Accept this loss: rows of a table, what was changed in a file, or an item such "
            "as hypervisor:kvm3. A refusal names what to accept; give it once for each.",
        ),
    ] = None,
    plan: Annotated[
        Path | None,
        typer.Option(
            "--plan", help="Carry out exactly this plan, which `onebaton plan --out` wrote."
        ),
    ] = None,
    until: Annotated[
        Literal["provisioned", "prepared", "held", "cut", "joined", "handed-over", "retired"]
        | None,
        typer.Option(
            "--until",
            metavar="STAGE",
            help="Stop after this stage, with status 0: provisioned, joined, handed-over or "
            "retired; in a cut-over provisioned, prepared, held, cut or joined.",
        ),
    ] = None,
    state: State = None,
    break_lock: Annotated[
        bool,
        typer.Option(
            "--break-lock", help="Take the lock from another run. Be sure that it is dead."
        ),
    ] = False,
    plain: Annotated[
        bool | None,
        typer.Option(
            "--plain/--no-plain",
            help="Log lines, or a live line; by default a live line on a terminal only.",
        ),
    ] = None,
    verbose: Annotated[
        bool,
        typer.Option("--verbose", help="Show everything: each wait, and what is as it should be."),
    ] = False,
) -> "Iterator[Options]":
    """Declares the shared options, and makes :class:`Options` of them, with an open reporter."""
    from onebaton.cluster import Options
    from onebaton.report.console import open_reporter

    with open_reporter(plain=plain, verbose=verbose) as reporter:
        yield Options(
            config=config,
            reporter=reporter,
            version=version,
            state=state,
            break_lock=break_lock,
            cut=cut,
            accepted=tuple(accept_loss or ()),
            clone=clone,
            plan=plan,
            until=until,
        )


@contextmanager
def telling_which_zone(**given: Any) -> "Iterator[Options]":  # noqa: ANN401 - of open_options
    """Open the options; if an error suggests commands, add which options select this zone."""
    with open_options(**given) as options:
        try:
            yield options
        except OnebatonError as error:
            where = f" --config {options.config}" if options.config != DEFAULT_CONFIG else ""
            where += f" --clone {options.clone}" if options.clone is not None else ""
            told = " ".join([*error.details, error.resolution or ""])
            lacking = "clone|init|adopt" + ("|bake|images" if options.clone else "")
            if where and re.search(rf"`onebaton (?!{lacking})[^`]*`", told):
                error.resolution = f"{error.resolution or ''} Add to each command:{where}".strip()
            raise


SHARED = inspect.signature(open_options).parameters
#: Every command that works on a cluster has these.
ALWAYS = ("config", "state", "plain", "verbose")
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask.")]
Json = Annotated[bool, typer.Option("--json", help="The result as JSON.")]
HELP = ("-h", "--help")
#: What typer raises for words that it does not understand; its module differs between releases.
ParserError: type[Exception] = typer.BadParameter.__bases__[0]


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of a command that does not always end with status 0.

    :param ends: the exit status, or an error that is shown after the result.
    """

    shown: "Shown | str | bytes | None"
    ends: Status | OnebatonError = Status.OK


class Agreement(NamedTuple):
    """A question that is answered by typing ``word``, so that a stray "y" is not enough."""

    what: str
    word: str


def new_app(default: str = "") -> typer.Typer:
    """An app for several commands.

    It works without rich, which is slow to import, and without typer's tracebacks, which show the
    values of variables.

    :param default: the command to run if none is named.
    """

    class Group(TyperGroup):
        default_command = default

        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:  # noqa: ANN401 - another class in each release of typer
            if default and (not args or args[0] not in (*self.commands, *HELP)):
                args = [default, *args]
            return super().parse_args(ctx, args)

    return typer.Typer(
        cls=Group,
        # With a callback, the command is named even if there is only one.
        callback=lambda: None,
        add_completion=False,
        context_settings={"help_option_names": [*HELP]},
        rich_markup_mode=None,
        pretty_exceptions_enable=False,
        pretty_exceptions_show_locals=False,
    )


def parse_and_run(app: typer.Typer, argv: Sequence[str]) -> int:
    """Run the command that these words name; returns its exit status.

    :raises UsageError: if they are wrong.
    """
    try:
        return app(args=[*argv], prog_name="onebaton", standalone_mode=False) or Status.OK
    except ParserError as error:
        text = error.format_message()  # type: ignore[attr-defined] # ParserError is known at run time only
        text = text.removesuffix(".").replace("Value error, ", "")
        context = error.ctx  # type: ignore[attr-defined] # ParserError is known at run time only
        words = context.command_path if context is not None else "onebaton"
        raise UsageError(
            f"{text[:1].lower()}{text[1:]}", resolution=f"See: {words} --help"
        ) from None


def command(
    app: typer.Typer,
    *shared: str,
    name: str | None = None,
    ask: "Callable[..., str | Agreement | Answer] | None" = None,
) -> Callable[[F], F]:
    """Add a command to an app. Its function takes :class:`Options`, then what is its own.

    What the function returns is shown: a view, a line of text, a file's content, or an
    :class:`Answer`. Or it returns a function that shows something by itself, line by line or until
    ^C: that is called when the live line of progress has gone.

    :param shared: names of the parameters of :func:`open_options` that it takes besides
        :data:`ALWAYS`; and ``json``, if its result can be shown as JSON.
    :param ask: is called first, with the same arguments, and says what would be done, in words that
        follow "this would". The operator must agree, unless the text is empty or ``--yes`` is
        given; an :class:`Agreement` also has the word to type. If it returns an :class:`Answer`,
        there is nothing to do, and the command ends.
    """

    def add(function: F) -> F:
        # These two are only for type checkers. Their modules import slow libraries, for which no
        # help or usage error should wait.
        for unneeded in ("options", "return"):
            function.__annotations__.pop(unneeded, None)
        own = list(inspect.signature(function, eval_str=True).parameters.values())[1:]
        taken = [SHARED[one] for one in SHARED if one in (*ALWAYS, *shared)]
        taken += [_flag("yes", Yes)] if ask is not None else []
        taken += [_flag("json", Json)] if "json" in shared else []

        def run(**given: Any) -> None:  # noqa: ANN401 - what typer made of the words
            as_json, verbose = bool(given.get("json")), bool(given.get("verbose"))
            words = {parameter.name: given.pop(parameter.name) for parameter in own}
            yes = given.pop("yes", False)
            given.pop("json", None)
            if ask is not None:
                with telling_which_zone(**given) as options:
                    question = ask(options, **words)
                if isinstance(question, Answer):
                    _end(question, as_json=as_json, verbose=verbose)
                elif question and not yes:
                    confirm(question)
            with telling_which_zone(**given) as options:
                result = function(options, **words)
            _end(result, as_json=as_json, verbose=verbose)

        parameters = [*own, *taken]
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined] # functions do not declare it; typer reads it
        run.__annotations__ = {one.name: one.annotation for one in parameters}
        app.command(name or function.__name__, help=inspect.getdoc(function))(run)
        return function

    return add


def _flag(name: str, annotation: object) -> inspect.Parameter:
    kind = inspect.Parameter.KEYWORD_ONLY
    return inspect.Parameter(name, kind, default=False, annotation=annotation)


def _end(result: Any, *, as_json: bool, verbose: bool) -> NoReturn:  # noqa: ANN401 - whatever a command returns
    """Show a result, and end the command as it says."""
    from onebaton.report.console import show, show_line

    if callable(result):
        if as_json:
            raise UsageError("--json is for a single look", resolution="Leave --watch out.")
        result = result()
    answer = result if isinstance(result, Answer) else Answer(result)
    if isinstance(answer.shown, str):
        show_line(answer.shown)
    elif isinstance(answer.shown, bytes):
        sys.stdout.buffer.write(answer.shown)
    elif answer.shown is not None:
        show(answer.shown, as_json=as_json, verbose=verbose)
    if isinstance(answer.ends, OnebatonError):
        raise answer.ends
    raise typer.Exit(answer.ends)


def require_name(option: str, text: str) -> None:
    """Raise UsageError if a text cannot be the name of a clone, a channel or the like."""
    from onebaton.config.types import Name, find_problem

    problem = find_problem(text, Name)
    if problem is not None:
        raise UsageError(f"{option}: {problem}", resolution="Give another name.")


def confirm(question: str | Agreement) -> None:
    """Ask whether to do this.

    :param question: what would be done, in words that follow "this would".
    :raises UsageError: if there is no terminal to ask on.
    :raises InterruptedRunError: if the answer is no.
    """
    what, word = question if isinstance(question, Agreement) else (question, "")
    if not sys.stdin.isatty():
        raise UsageError(
            f"this would {what}, and nobody is here to ask", resolution="Run it again with --yes."
        )
    asked = f"{what[0].upper()}{what[1:]}?"
    try:
        if word:
            is_sure = typer.prompt(f"{asked}\nType {word} to agree", err=True) == word
        else:
            is_sure = typer.confirm(asked, err=True)
    except typer.Abort:
        typer.echo(err=True)
        is_sure = False
    if not is_sure:
        raise InterruptedRunError("nothing was changed")
