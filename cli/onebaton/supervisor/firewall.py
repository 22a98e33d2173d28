"""Loads the packet filter into the kernel, and reads what it has noted."""

import json
import re
from dataclasses import asdict
from pathlib import Path

from onebaton.supervisor import programs
from onebaton.supervisor.filter_rules import (
    CLOSED,
    CONFIRMED,
    LED,
    format_iptables,
    format_nftables,
)
from onebaton.supervisor.model import Filter
from onebaton.supervisor.settings import STORED_FILTER, Settings
from onebaton.supervisor.zone_observer import CHALLENGED, HEARD, REJECTED

_LISTS = Path("/proc/net/xt_recent")
_ENTRY = re.compile(r"src=(\S+) .*last_seen: (\d+)")


class Firewall:
    """The filter outlasts a supervisor that is killed, so the next one takes over its parameters.

    :ivar error: why the filter could not be loaded.
    """

    def __init__(self, settings: Settings) -> None:
        self._settings, self._is_loaded = settings, False
        self._filter, self.error = _read_stored(), ""

    @property
    def filter(self) -> Filter | None:
        """``None`` also after a reload of the node's own firewall, which removes all rules."""
        return self._filter if self._is_loaded and _list(LED).exists() else None

    @property
    def has_led(self) -> bool:
        return bool(_read_list(LED))

    def read_notes(self) -> dict[str, object]:
        notes: dict[str, object] = {**_read_list(CONFIRMED)}
        return notes | {
            name: entries for name in (HEARD, CHALLENGED, REJECTED) if (entries := _read_list(name))
        }

    def close_briefly(self) -> None:
        _list(CLOSED).write_text("+0.0.0.0\n")

    def end_protection(self) -> None:
        _list(LED).write_text("/\n")

    def load(self, wanted: Filter | None = None) -> None:
        self._filter, self._is_loaded = wanted or self._filter, False
        try:
            programs.run("nft", "-f", "-", stdin=format_nftables(self._filter, self._settings))
            present = programs.run("iptables-nft", "--table=mangle", "--list-rules")
            rules = format_iptables(self._filter, self._settings, present)
            programs.run("iptables-nft-restore", "--noflush", stdin=rules)
        except programs.ERRORS as error:
            self.error = " ".join(str(error).split())
            raise
        self._is_loaded, self.error = True, ""
        STORED_FILTER.write_text(json.dumps(asdict(self._filter), default=sorted))


def _list(name: str) -> Path:
    return _LISTS / f"onebaton-{name}"


def _read_list(name: str) -> dict[str, str]:
    """The time of each address's last packet, in the kernel's own unit."""
    try:
        return dict(_ENTRY.findall(_list(name).read_text()))
    except FileNotFoundError:
        return {}


def _read_stored() -> Filter:
    try:
        stored = json.loads(STORED_FILTER.read_text())
    except (FileNotFoundError, json.JSONDecodeError):
        return Filter()
    for name in ("peers", "distrusted", "refused"):
        stored[name] = frozenset(stored[name])
    return Filter(**stored)
