"""Collects the zone's own secrets, so that none of them is fetched or shown."""

from functools import partial

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config.types import secrets_in
from onebaton.core.errors import OnebatonError
from onebaton.core.model.secret import Secret
from onebaton.core.model.world import World
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner


def make_scanner(context: Context, world: World) -> SecretScanner:
    """Make a scanner for the configured secrets and the servers'. It reads them on first use."""
    return SecretScanner(partial(_read_all, context, world))


def _read_all(context: Context, world: World) -> list[Secret] | None:
    hosts = [member.host for member in world.members if member.facts is not None]
    if not hosts:
        return None
    try:
        found = on_all(hosts, context.secret_files.read_passwords)
    except OnebatonError as error:
        context.reporter.warn(f"every text counts as a secret, because of this: {error.message}")
        return None
    return [*_read_configured(context), *(secret for own in found.values() for secret in own)]


def _read_configured(context: Context) -> list[Secret]:
    """Read each source that this run can read: a pull request's job may lack the backup's."""
    secrets = [context.session()]
    for key, source in secrets_in(context.config):
        is_file = key.startswith("configuration.secrets./")
        try:
            secret = context.read_secret(source, key, is_file)
        except OnebatonError as error:
            context.reporter.warn(f"this secret is not searched for: {error.message}")
            continue
        secrets.append(secret)
        if key.endswith(".login"):
            secrets.append(Secret(secret.reveal().partition(":")[2]))
    return secrets
