"""Turns restic's failures into errors with its own reason, and a remedy if the cause is known."""

import re

from onebaton.core.errors import LockedError, OnebatonError, UnavailableError
from onebaton.core.process import REMEDY, ProgramError
from onebaton.core.util.certificates import advise_on_certificate

#: restic's message for a locked repository.
LOCKED = "already locked"
#: restic says this whenever it cannot read a repository's first file, whatever the reason.
_NOT_OPENED = "unable to open config file"
#: The reasons, in the words of each backend, that prove that this file does not exist.
_MISSING = re.compile(
    rf"{_NOT_OPENED}.*(no such file or directory|(does not|doesn't) exist|not ?found)", re.I
)
#: restic's words, what they mean, and the remedy; the first match counts.
_CAUSES = (
    (
        "wrong password",
        "`backup.password` does not open the repository {place}",
        "Set the password that the backups were created with.",
    ),
    (
        "difference between the request time|RequestTimeTooSkewed",
        "the store of {place} rejects this machine's time",
        "Set the clock, then run the same command again.",
    ),
    (
        "token has expired|ExpiredToken",
        "the session for {place} has expired",
        "Renew the credentials in the environment, then run the same command again.",
    ),
    (
        "401 Unauthorized|403 Forbidden|Access ?Denied|Access Key Id|signature we calculated",
        "the store of {place} refuses the credentials",
        "Correct the login in `backup.repository`, or the credentials in the environment (such as "
        "AWS_ACCESS_KEY_ID), and check their permissions. `backup.password` is not the cause.",
    ),
    (
        "Host key verification failed",
        "ssh does not accept the host key of {place}",
        "Log in to that server once with ssh, as this user, and verify its key.",
    ),
    (
        r"Permission denied \(",
        "the server of {place} refuses the ssh login",
        "Name the key for that server in ~/.ssh/config, or add it to ssh-agent. restic does not "
        "use ssh.key.",
    ),
)


class NoRepositoryError(UnavailableError):
    """The store answers, and has no repository at that place."""


def explain(error: ProgramError, what: str, place: str) -> OnebatonError:
    output = error.completed.stderr
    # Without the question whether there is a repository, which restic asks for every reason.
    details = [line for line in error.details if not line.startswith("Is there a repository")]
    for words, problem, remedy in _CAUSES:
        if re.search(words, output):
            message = f"{what}: {problem.format(place=place)}"
            return UnavailableError(message, details=details, resolution=remedy)
    if LOCKED in output:
        return LockedError(
            f"{what}: another run keeps the repository {place} locked",
            details=details,
            resolution="Wait for that run to end, then run the same command again.",
        )
    if _MISSING.search(output):
        return NoRepositoryError(
            f"{what}: there is no backup repository at {place}",
            details=details,
            resolution="Mount its file system, or correct `backup.repository`. A zone's first "
            "`onebaton backup` creates the repository.",
        )
    remedy = advise_on_certificate(output, "SSL_CERT_FILE") or REMEDY
    if remedy != REMEDY or _NOT_OPENED in output:
        message = f"{what}: the repository {place} cannot be opened"
        return UnavailableError(message, details=details, resolution=remedy)
    return error
