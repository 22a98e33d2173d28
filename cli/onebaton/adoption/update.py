"""Proposes the section ``inventory`` for a zone that has a ``cluster.yaml`` already."""

import os.path
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton.adoption import proposal
from onebaton.adoption.inventory import take, without_fate
from onebaton.config.schema import ClusterConfig
from onebaton.errors import UnavailableError
from onebaton.model import SshTarget
from onebaton.node.ssh import Ssh


@dataclass(frozen=True, slots=True)
class Update:
    """The text of the section, how many entries were added, and the files that were copied."""

    text: str
    added: int
    fetched: Sequence[str]


def update_section(
    ssh: Ssh, hosts: Sequence[SshTarget], config: ClusterConfig, folder: Path, *, fetch: bool
) -> Update:
    """Add a proposal for each item without a fate to the entries that the configuration has.

    :param folder: of the configuration file.
    :param fetch: copy the baked files, also the proposed ones.
    """
    found = take(ssh, hosts)
    if found.unread:
        raise UnavailableError(
            "not all front-ends could be inventoried",
            details=[f"{name}: {why}" for name, why in found.unread.items()],
            resolution="Repair that, then run the same command again.",
        )
    added = proposal.propose(without_fate(found, config))
    entries = [*proposal.keep(config.fates), *added]
    directory = folder / config.fates.directory
    baked = [str(one.value) for one in entries if one.key == "baked"]
    fetched = proposal.fetch_baked(ssh, hosts, found.items, baked, directory) if fetch else []
    is_named = "directory" in config.fates.model_fields_set
    text = proposal.render(entries, directory=os.path.relpath(directory, folder) * is_named)
    return Update(text, len(added), fetched)
