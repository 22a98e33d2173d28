"""The options that several commands share, as plain values."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from onebaton.config.schema import Cut, Stage

DEFAULT_CONFIG = Path("cluster.yaml")
#: File in the local directory that holds the zone's machines as last observed.
MACHINES = "machines.json"
#: Commands that take ``--accept-loss``, besides those that roll.
_MAY_LOSE = {
    *("plan", "rehearse", "rollback", "restore", "replace", "unpark", "switchover"),
    *("abort", "verify", "finalize"),
}


@dataclass(frozen=True, slots=True)
class Options:
    """``commands/framework.py`` has the help text of each.

    :param accepted: tables, files and items whose loss is accepted.
    :param image_digest: the only image to use, as a reviewed plan names it.
    """

    config: Path = DEFAULT_CONFIG
    version: str | None = None
    state: str | None = None
    break_lock: bool = False
    cut: Cut | None = None
    accepted: tuple[str, ...] = ()
    clone: str | None = None
    plan: Path | None = None
    image_digest: str | None = None
    until: Stage | None = None

    def command_line(self, command: str) -> str:
        """The command line that runs ``command`` with those of these options that it takes."""
        rolls = command in ("rollout", "continue")
        by_plan = rolls and self.plan is not None
        words = ["onebaton", *command.split(), "--config", str(self.config)]
        if self.clone is not None and not command.startswith("clone "):
            words += ["--clone", self.clone]
        if by_plan:
            words += ["--plan", str(self.plan)]
        elif self.version is not None:
            words += ["--version", self.version]
        if self.state is not None:
            words += ["--state", self.state]
        if self.cut is not None and (rolls or command == "plan") and not by_plan:
            words += ["--cut", self.cut]
        if (rolls or command.partition(" ")[0] in _MAY_LOSE) and not by_plan:
            for item in self.accepted:
                words += ["--accept-loss", item]
        if self.until is not None and rolls:
            words += ["--until", self.until]
        return shlex.join(words)

    @property
    def selection(self) -> str:
        """The options that select this zone; empty for the default one."""
        words = ["--config", str(self.config)] if self.config != DEFAULT_CONFIG else []
        return shlex.join(words if self.clone is None else [*words, "--clone", self.clone])
