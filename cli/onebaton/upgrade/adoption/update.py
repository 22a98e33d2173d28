"""Proposes the section ``inventory`` for a zone that already has a ``cluster.yaml``."""

import os.path
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.errors import UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.upgrade.adoption import proposal
from onebaton.upgrade.adoption.inventory import take, without_fate


@dataclass(frozen=True, slots=True)
class Update:
    """The section's text, the number of added entries, and the copied files.

    :param withheld: baked files that were not copied, because they may hold a secret.
    """

    text: str
    added: int
    fetched: Sequence[str]
    withheld: Sequence[str] = ()


def update_section(
    ssh: Ssh,
    hosts: Sequence[SshTarget],
    config: ClusterConfig,
    base: Path,
    scanner: SecretScanner,
    *,
    fetch: bool,
) -> Update:
    """Extend the configured entries with a proposal for each unlisted item.

    :param base: the configuration's directory.
    :param fetch: copy the baked files, also the proposed ones.
    """
    found = take(ssh, hosts, config.database.name, scanner)
    if found.unread:
        raise UnavailableError(
            "not all front-ends could be inventoried",
            details=[f"{name}: {why}" for name, why in found.unread.items()],
            resolution="Fix these errors, then run the same command again.",
        )
    added = proposal.propose(without_fate(found, config))
    entries = [*proposal.keep(config.fates), *added]
    directory = base / config.fates.directory
    baked = [str(entry.value) for entry in entries if entry.key == "baked"]
    fetched = proposal.fetch_baked(ssh, hosts, found.items, baked, directory) if fetch else []
    is_named = "directory" in config.fates.model_fields_set
    text = proposal.render(entries, directory=os.path.relpath(directory, base) if is_named else "")
    suspected = (item.id for item in found.items if item.may_hold_secret)
    withheld = [path for path in suspected if fetch and config.fates.fate_of(path) == "baked"]
    return Update(text, len(added), fetched, withheld)
