"""Reads secrets from their configured sources.

Messages name the setting and the source, never its content, output or JSON keys.
"""

import contextlib
import json
import os
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from onebaton.core import process
from onebaton.core.config.schema import SecretsConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.environment import EVERYTHING
from onebaton.core.errors import ConfigError, DeadlineError, UnavailableError
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter

#: Enough for a command that queries a vault over the network.
COMMAND_TIMEOUT_S = 60.0


def resolve(
    source: SecretSource,
    *,
    key: str,
    reporter: Reporter | None,
    aws: SecretsConfig | None = None,
    whole: bool = False,
    user: str | None = None,
) -> Secret:
    """Read the first line of a secret's source, or all lines if ``whole``.

    :param key: the setting's name for messages, e.g. ``zone.credentials.password``.
    :param user: whose password this is. Then it may be written as in ``one_auth``, after the user
        and a colon. A password that itself begins like that has to be written so.
    """
    place, text = _read(source, key, reporter, aws or SecretsConfig())
    # Existing backups are encrypted with the password as it is written.
    secret = text if key == "backup.password" else text.removeprefix("\N{BYTE ORDER MARK}")
    if not whole:
        secret = secret.partition("\n")[0].strip()
        if "\0" in secret:
            raise _not_utf_8(key, place)
    if user is not None:
        secret = secret.removeprefix(f"{user}:")
    if not secret.strip():
        where = "there" if whole else "on its first line"
        raise ConfigError(
            f"{key}: {place} is empty or missing",
            resolution=f"Put the secret {where}, then run the same command again.",
        )
    return Secret(secret)


def _not_utf_8(key: str, place: str) -> ConfigError:
    return ConfigError(
        f"{key}: {place} cannot be read: it is not text in UTF-8",
        resolution="Convert it to UTF-8. Windows PowerShell writes UTF-16, unless you use "
        "`Set-Content -Encoding utf8`.",
    )


def _read(
    source: SecretSource, key: str, reporter: Reporter | None, aws: SecretsConfig
) -> tuple[str, str]:
    """Return a description of the source, and the text that it holds."""
    if source.file is not None:
        return f"the file {source.file}", _read_file(source.file, key, reporter)
    if source.env is not None:
        return f"the environment variable {source.env}", os.environ.get(source.env, "")
    if source.command is not None:
        return f"the output of {source.command[0]}", _run_command(source.command, key)
    if source.ssm is not None:
        return f"the parameter {source.ssm}", _read_parameter(source.ssm, key, aws)
    name = source.secretsmanager or ""
    return f"the secret {name}", _read_secret(name, key, aws)


def withhold_secret_env(*sources: SecretSource | None) -> None:
    """Hide secret environment variables from child processes, none of which needs them."""
    for source in sources:
        if source is not None and source.env is not None:
            process.withhold(source.env)


def _read_file(path: Path, key: str, reporter: Reporter | None) -> str:
    try:
        text = path.read_text(encoding="utf-8")
        mode = path.stat().st_mode
    except UnicodeDecodeError:
        raise _not_utf_8(key, f"the file {path}") from None
    except OSError as error:
        raise ConfigError(
            f"{key}: the file {path} cannot be read: {error.strerror}",
            resolution="Put the secret on its first line, then run the same command again.",
        ) from None
    if reporter is not None and mode & stat.S_IROTH:
        reporter.warn(f"{key}: {path} is world-readable; run: chmod 600 {path}")
    return text


def _run_command(words: Sequence[str], key: str) -> str:
    what = f"{key}: the command {words[0]}"
    try:
        completed = process.run(words, needs=EVERYTHING, timeout_s=COMMAND_TIMEOUT_S, check=False)
    except DeadlineError:
        # Not re-raised: its details hold the command's output.
        raise DeadlineError(
            f"{what} timed out after {COMMAND_TIMEOUT_S:g} s",
            resolution="Run the command manually to see what blocks it; it must not prompt.",
        ) from None
    except UnavailableError as error:
        raise UnavailableError(f"{key}: {error.message}", resolution=error.resolution) from None
    if completed.status != 0:
        raise ConfigError(
            f"{what} failed with status {completed.status}",
            resolution="Run the command manually to see why; its output is not shown here.",
        )
    return completed.stdout


def _read_parameter(name: str, key: str, config: SecretsConfig) -> str:
    from onebaton.core.state.aws_session import secret_service  # boto3 is large

    service = secret_service("ssm", config)

    def ask(client: Any) -> tuple[str, str]:  # noqa: ANN401 - a client of boto3's
        found = client.get_parameter(Name=name, WithDecryption=True)["Parameter"]
        return found["Type"], found["Value"]

    kind, value = service.call(f"read {key} from the parameter {name}", ask)
    if kind == "StringList":
        raise ConfigError(
            f"{key}: the parameter {name} is a list, not a single string",
            details=[service.name],
            resolution="Store it as SecureString, or name another one.",
        )
    return value


def _read_secret(name: str, key: str, config: SecretsConfig) -> str:
    """Read a Secrets Manager secret by name or ARN; ``#KEY`` selects a value of a JSON object."""
    from onebaton.core.state.aws_session import secret_service  # boto3 is large

    service = secret_service("secretsmanager", config)
    identity, _, field = name.partition("#")

    def fetch(client: Any) -> str | None:  # noqa: ANN401 - a client of boto3's
        answer = client.get_secret_value(SecretId=identity)
        return None if "SecretBinary" in answer else answer["SecretString"]

    def invalid(problem: str, resolution: str) -> ConfigError:
        return ConfigError(
            f"{key}: the secret {name} {problem}", details=[service.name], resolution=resolution
        )

    text = service.call(f"read {key} from the secret {name}", fetch)
    if text is None:
        raise invalid("is binary, not text", "Store it as text, or name another one.")
    fields = None
    with contextlib.suppress(ValueError):
        fields = json.loads(text)
    if not isinstance(fields, dict):
        if not field:
            return text
        raise invalid("is not a JSON object", f"Remove the key: secretsmanager: {identity}")
    if not field:
        raise invalid(
            "is a JSON object, not a single string",
            f"Name one of its keys: secretsmanager: {identity}#KEY",
        )
    if field not in fields:
        raise invalid(f"has no key {field!r}", "Correct the name after the # sign.")
    if not isinstance(fields[field], str):
        raise invalid("is not a string", "Put the value in quotes there, or name another key.")
    return str(fields[field])
