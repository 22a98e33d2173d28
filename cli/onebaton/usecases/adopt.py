"""``adopt`` and ``inventory``: describe an existing zone in ``cluster.yaml``."""

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from onebaton.checks.cloud.survey import parse_software
from onebaton.checks.health.hypervisor_checks import find_unsupported
from onebaton.context.context import Context
from onebaton.core.config.distributions import choose_for_release
from onebaton.core.config.gitignore import ignore_private_files
from onebaton.core.config.release_urls import is_series
from onebaton.core.config.ssh_key import read_public_key
from onebaton.core.config.types import Version, find_problem
from onebaton.core.errors import ConfigError, UsageError
from onebaton.core.options import DEFAULT_CONFIG
from onebaton.core.series.catalogue import newest_release
from onebaton.machines.node_files.overlay.fetch import advise_review
from onebaton.output.report.console import open_reporter
from onebaton.upgrade.adoption.adopt import adopt_zone
from onebaton.upgrade.adoption.podman import explain
from onebaton.upgrade.adoption.survey import Access, endpoint_of
from onebaton.upgrade.adoption.update import Update, update_section
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.target.overlay import fetch_overlay
from onebaton.usecases.shared.target.own_secrets import make_scanner

__all__ = ["Access"]


def adopt(
    access: Access,
    out: Path,
    platform: str | None,
    version: str | None,
    *,
    force: bool,
    login_file: Path | None = None,
) -> Iterator[str]:
    """Write the files; yields the summary."""
    require_bakeable(version)
    if out.exists() and not force:
        raise UsageError(f"{out} exists already", resolution="Name another file, or add --force.")
    access = check_access(access)
    private = [access.password_file, access.ssh_key, *([login_file] if login_file else [])]
    ignored = ignore_private_files(out, private)
    with open_reporter() as reporter:
        adopted = adopt_zone(
            access, out, platform, version, reporter, force=force, login_file=login_file
        )
    draft = adopted.draft
    if adopted.module is not None:
        yield f"wrote {adopted.module}: define your machine in it"
    yield f"wrote {out}: {draft.title}"
    yield from ignored
    if adopted.baked:
        yield f"copied {len(adopted.baked)} files to bake into {adopted.directory}: review them"
        yield from advise_review(adopted.directory / path[1:] for path in adopted.baked)
    if guesses := draft.text.count("GUESS:"):
        yield f"{guesses} of its settings are guesses: read the comments above them (GUESS:)"
    if decisions := sum(bool(proposal.question) for proposal in draft.proposals):
        total = len(draft.proposals)
        yield f"{decisions} of {total} entries of its inventory need your decision (DECIDE:)"
    yield from (f"not taken over: {loss}" for loss in draft.losses)
    yield from draft.notes
    yield from (f"{one.what}: {one.evidence}" for one in adopted.unequal)
    software = {name: parse_software(*answer) for name, answer in adopted.software.items()}
    yield from map(explain, find_unsupported(software, draft.version))
    yield "then, in this order:"
    named = "" if out == DEFAULT_CONFIG else f" --config {out}"
    rehearsal = ["rehearse"] if adopted.needs_rehearsal else []
    recovery = ["recover"] if adopted.unequal else []
    commands = ("config check", *recovery, "bake", *rehearsal, "doctor", "plan")
    yield from (f"  onebaton {command}{named}" for command in commands)


def check_access(access: Access) -> Access:
    """Returns it with the API's URL, and with the key's whole path."""
    key = _locate_key(access.ssh_key)
    for option, path in (("--password-file", access.password_file), ("--ssh-key", key)):
        if not path.is_file():
            raise UsageError(f"{option}: there is no file {path}", resolution="Name another one.")
    try:
        read_public_key(key)
    except ConfigError as error:
        raise UsageError(
            f"--ssh-key: {error.message}", details=error.details, resolution=error.resolution
        ) from None
    return replace(access, endpoint=endpoint_of(access.endpoint), ssh_key=key)


def _locate_key(key: Path) -> Path:
    """Under sudo, ``~`` is root's home. If the key is not there, it is in that of sudo's user."""
    user = os.environ.get("SUDO_USER")
    if user and key.is_relative_to("~") and not key.expanduser().exists():
        return Path(os.path.expanduser(f"~{user}"), key.relative_to("~"))  # noqa: PTH111 - no error for an unknown user
    return key.expanduser()


def require_bakeable(version: str | None) -> None:
    if version is None:
        return
    if not is_series(version) and (problem := find_problem(version, Version)):
        raise UsageError(f"--version: {problem}", resolution="See: onebaton adopt --help")
    if choose_for_release(version) is None:
        raise UsageError(
            f"--version: OpenNebula {version} supports none of the systems that onebaton bakes",
            resolution=f"Name a later release, such as {newest_release()}.",
        )


def propose_inventory(context: Context, *, fetch: bool) -> Update:
    world = observe(context)
    hosts = [member.host for member in world.leader_first]
    directory = context.options.config.absolute().parent
    scanner = make_scanner(context, world)
    update = update_section(context.ssh, hosts, context.config, directory, scanner, fetch=fetch)
    for path in update.fetched:
        context.reporter.note(f"copied {path}")
    copies = directory / context.config.fates.directory
    for advice in advise_review(copies / path[1:] for path in update.fetched):
        context.reporter.note(advice)
    for path in update.withheld:
        context.reporter.warn(f"not copied: {path} may hold a secret; move it to inventory.carried")
    if fetch:
        fetch_overlay(context, world, scanner)
    return update
