"""The options that several commands share, as plain values."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from onebaton.core.config.schema import Cut, Stage

DEFAULT_CONFIG = Path("cluster.yaml")
#: File in the local directory that holds the zone's machines as last observed.
MACHINES = "machines.json"
#: The shared options that each command on a zone takes, besides ``--config``, ``--state``,
#: ``--plain`` and ``--verbose``. Both the parser and printed commands follow this table.
#: A command with ``break_lock`` changes something, and therefore also accepts ``--yes``.
SHARED_OPTIONS = {
    "abort": "clone version accept_loss interrupt_operations break_lock json",
    "backup create": "json",
    "backup list": "json",
    "backup prune": "",
    "backup verify": "",
    "bake": "version break_lock",
    "bootstrap": "version break_lock json",
    "clone check": "json",
    "clone create": "version break_lock json",
    "clone destroy": "break_lock",
    "clone list": "json",
    "clone refresh": "version break_lock json",
    "continue": "version cut accept_loss plan until break_lock json",
    "destroy": "accept_loss break_lock",
    "doctor": "clone version accept_loss json",
    "drift": "version json",
    "drill": "break_lock",
    "exec": "clone",
    "finalize": "clone accept_loss break_lock json",
    "fsck": "clone break_lock",
    "hypervisors plan": "version accept_loss json",
    "hypervisors status": "version json",
    "hypervisors upgrade": "version accept_loss plan break_lock json",
    "images add": "version break_lock",
    "images list": "clone json",
    "images lock": "version",
    "images promote": "break_lock",
    "images prune": "break_lock",
    "images revoke": "",
    "images show": "json",
    "inventory": "",
    "logs": "clone",
    "park": "clone accept_loss interrupt_operations break_lock json",
    "password": "interrupt_operations accept_loss break_lock json",
    "plan": "clone version cut accept_loss json",
    "rebake": "version break_lock json",
    "rehearse": "clone version accept_loss break_lock json",
    "recover": "accept_loss break_lock json",
    "replace": "clone accept_loss interrupt_operations break_lock json",
    "report list": "json",
    "report show": "json",
    "restore": "version accept_loss break_lock json",
    "rollback": "clone accept_loss interrupt_operations break_lock json",
    "rollout": "clone version cut accept_loss plan until break_lock json",
    "status": "clone json",
    "support": "clone version",
    "switchover": "clone accept_loss interrupt_operations break_lock json",
    "unpark": "clone accept_loss break_lock json",
    "verify": "accept_loss yes json",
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
    interrupts_operations: bool = False

    def command_line(self, command: str) -> str:
        """The command line that runs ``command`` with those of these options that it takes."""
        words = command.split()
        takes = SHARED_OPTIONS.get(" ".join(words[:2]), SHARED_OPTIONS.get(words[0], "")).split()
        # A reviewed plan names its version, its method and its accepted losses.
        by_plan = "plan" in takes and self.plan is not None
        values = (
            ("config", self.config),
            ("clone", self.clone),
            ("plan", self.plan) if by_plan else ("version", self.version),
            ("state", self.state),
            ("cut", None if by_plan else self.cut),
            *(("accept_loss", item) for item in self.accepted if not by_plan),
            ("until", self.until),
        )
        for name, value in values:
            if value is not None and name in ("config", "state", *takes):
                words += [f"--{name.replace('_', '-')}", str(value)]
        if self.interrupts_operations and "interrupt_operations" in takes:
            words.append("--interrupt-operations")
        return shlex.join(["onebaton", *words])

    @property
    def selection(self) -> str:
        """The options that select this zone; empty for the default one."""
        words = ["--config", str(self.config)] if self.config != DEFAULT_CONFIG else []
        return shlex.join(words if self.clone is None else [*words, "--clone", self.clone])


@dataclass(frozen=True, slots=True)
class HostRequest:
    """The options of ``hypervisors upgrade``."""

    hosts: tuple[str, ...] = ()
    drain: bool = False
    reboot: bool = False

    @property
    def words(self) -> str:
        words = "".join(f" --host {name}" for name in self.hosts)
        if self.drain:
            words += " --drain"
        if self.reboot:
            words += " --reboot"
        return words
