"""Errors that state what happened, with details and a remedy.

Every error that a user can meet is an :class:`OnebatonError`. Only ``main`` turns one into a
message and an exit status.
"""

import errno
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from enum import IntEnum
from pathlib import Path
from typing import ClassVar

#: A URL up to its password, and the password. Digits before a slash are a port.
_URL_PASSWORD = re.compile(r"""(://[^/\s:\[]*:)(?!\d+[/"',])\S*(?=@)""")


def hide_url_passwords(text: str) -> str:
    return _URL_PASSWORD.sub(r"\1***", text)


class Status(IntEnum):
    """Exit statuses of the command, as docs/promises.md lists them."""

    OK = 0
    STEP_FAILED = 1
    USAGE = 2
    CHANGES_PENDING = 3
    REFUSED = 4
    UNREADABLE = 65
    UNAVAILABLE = 69
    BUG = 70
    LOCKED = 75
    CONFIG = 78
    INTERRUPTED = 130


class OnebatonError(Exception):
    """The base of all errors. It hides the password of any URL, which a tool's output may hold.

    :param message: one sentence: what happened, to what.
    :param details: further lines, each a sentence of its own (never a secret).
    :param resolution: what the operator can do next.
    :param losses: the values of ``--accept-loss`` that would let the command proceed.
    """

    status: ClassVar[Status] = Status.STEP_FAILED

    def __init__(
        self,
        message: str,
        *,
        details: Sequence[str] = (),
        resolution: str | None = None,
        losses: Sequence[str] = (),
    ) -> None:
        self.message = hide_url_passwords(message)
        super().__init__(self.message)
        self.details = tuple(map(hide_url_passwords, details))
        self.resolution = resolution and hide_url_passwords(resolution)
        self.losses = tuple(losses)
        #: The zone's state after the run that this error has ended.
        self.outcome = ""
        #: Another danger to the cloud, which is shown last.
        self.alert = ""
        #: Lines of cluster.yaml that would let the command proceed; shown as they are.
        self.settings = ""

    @property
    def summary(self) -> str:
        """The message and its details on one line."""
        return f"{self.message}: {'; '.join(self.details)}" if self.details else self.message


class StepFailedError(OnebatonError):
    """A step could not be carried out or verified."""


class UsageError(OnebatonError):
    """The command line asks for something that does not exist."""

    status = Status.USAGE


class RefusedError(OnebatonError):
    """The tool stops, because continuing would endanger the zone."""

    status = Status.REFUSED


class ZoneRefusal(RefusedError):  # noqa: N818 - what oned says is a refusal, the word of the ports
    """``oned`` answered a call with an error code.

    :param code: 256 authentication, 512 authorisation, 1024 no such object, 2048 action refused,
        8192 internal, which includes a disabled zone and a missing leader (recorded answers).
    """

    def __init__(
        self,
        message: str,
        *,
        code: int,
        details: Sequence[str] = (),
        resolution: str | None = None,
    ) -> None:
        super().__init__(message, details=details, resolution=resolution)
        self.code = code


class UnreadableError(OnebatonError):
    """A file of ours (journal, catalogue, plan) cannot be read."""

    status = Status.UNREADABLE


class UnavailableError(OnebatonError):
    """Something outside does not answer, or a tool is missing."""

    status = Status.UNAVAILABLE


class LockedError(OnebatonError):
    """Another run holds the lock."""

    status = Status.LOCKED


class DeadlineError(OnebatonError):
    """A wait ran past its deadline."""

    status = Status.LOCKED


class ConfigError(OnebatonError):
    """The configuration is wrong; every error is listed in ``details``."""

    status = Status.CONFIG


class InterruptedRunError(OnebatonError):
    """The operator stopped the run, or answered no."""

    status = Status.INTERRUPTED


@contextmanager
def explaining_disk_errors() -> Iterator[None]:
    """A full, read-only or forbidden directory on this machine is no bug, wherever it is met."""
    try:
        yield
    except OSError as error:
        is_forbidden = isinstance(error, PermissionError) and error.filename
        if not is_forbidden and error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EROFS):
            raise
        raise UnavailableError(
            f"cannot use {error.filename or 'a file on this machine'}: {error.strerror}",
            resolution="Check the permissions and the free space of the state directory (`state` "
            "and `local` in cluster.yaml) and of TMPDIR, then run the same command again.",
        ) from error


@contextmanager
def writing(path: Path) -> Iterator[None]:
    """Turn a failure to write ``path`` into a UsageError."""
    try:
        yield
    except OSError as error:
        if isinstance(error, FileExistsError) and path.exists():
            raise UsageError(
                f"{path} already exists", resolution="Name another file, or pass --force."
            ) from None
        raise UsageError(
            f"{path} cannot be written: {error.strerror}",
            resolution="Make its directory writable, or name another path.",
        ) from None
