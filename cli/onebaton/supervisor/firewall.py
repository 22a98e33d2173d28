"""The packet filter that holds the invariants of ``raft_rules.py``.

Only iptables can search a packet for bytes, so its table ``mangle`` judges the packets of the other
servers. Only nftables can turn one into a reset, which ends the connection on both sides: a call by
gRPC would otherwise never end. The kernel notes what it has seen in lists of ``xt_recent``.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from onebaton.supervisor import programs, wire
from onebaton.supervisor.model import Filter
from onebaton.supervisor.settings import STORED_FILTER, Settings
from onebaton.supervisor.zone_observer import CHALLENGED, HEARD, REJECTED

TABLE = "inet onebaton_supervisor"
#: A packet with the first mark is answered by a reset. With the second, it becomes one.
_REJECT_MARK, _RESET_MARK = 0x6F6E6561, 0x6F6E6562
#: Newer kernels skip ``tcp flags set``, which writes the header's length too. The urgent pointer
#: takes the difference of the flags, so that the checksum stays valid.
_TURN_INTO_RESET = "tcp flags == psh | ack @th,144,16 set 0x14 @th,104,8 set 0x04"
#: The kernel also repeats the last calls of a killed ``oned``. Their sockets have no owner.
_IS_ALIVE = "-m owner --socket-exists"
_LISTS = Path("/proc/net/xt_recent")
#: ``opennebula.service`` reads the first list too. The second has an entry for each server.
_LED, _CONFIRMED = "led", "confirmed"
_ENTRY = re.compile(r"src=(\S+) .*last_seen: (\d+)")
_HOOKS = {"INPUT": "onebaton-in", "OUTPUT": "onebaton-out"}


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
        return self._filter if self._is_loaded and _list(_LED).exists() else None

    @property
    def has_led(self) -> bool:
        return bool(_read_list(_LED))

    def read_notes(self) -> dict[str, object]:
        notes: dict[str, object] = {**_read_list(_CONFIRMED)}
        return notes | {
            name: entries for name in (HEARD, CHALLENGED, REJECTED) if (entries := _read_list(name))
        }

    def end_protection(self) -> None:
        _list(_LED).write_text("/\n")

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


def format_nftables(chosen: Filter, settings: Settings) -> str:
    ports = f"{{ {settings.port}, {settings.grpc_port} }}"
    # The supervisor runs as root, and still has to see when a server is back.
    refusals = "".join(
        f"ip daddr {one} tcp dport {ports} meta skuid != 0 reject with tcp reset\n"
        for one in sorted(chosen.refused)
    )
    resets = (
        f"meta mark {_RESET_MARK} {_TURN_INTO_RESET} accept\n"
        f"meta mark {{ {_REJECT_MARK}, {_RESET_MARK} }} reject with tcp reset\n"
    )
    return f"""table {TABLE}
delete table {TABLE}
table {TABLE} {{
chain input {{ type filter hook input priority -20;
{resets}}}
chain output {{ type filter hook output priority -20;
{resets}{refusals}}}
}}
"""


def format_iptables(chosen: Filter, settings: Settings, present: str = "") -> str:
    """The input of ``iptables-restore --noflush``, if the table has the rules ``present``."""
    chains = [*_HOOKS.values(), "onebaton-from", "onebaton-to"]
    lines = ["*mangle", *(f":{chain} - [0:0]" for chain in chains)]
    lines += [
        f"-I {hook} -j {chain}" for hook, chain in _HOOKS.items() if f"-j {chain}\n" not in present
    ]
    for peer in sorted(chosen.peers):
        lines += [
            f"-A onebaton-in -s {peer} -j onebaton-from",
            f"-A onebaton-out -d {peer} -j onebaton-to",
        ]
    protocols = {
        settings.port: wire.describe_xml_rpc(chosen.trusted_term),
        settings.grpc_port: wire.describe_grpc(chosen.term, chosen.trusted_term),
    }
    following_s = max(1, 2 * settings.broadcast_timeout_ms // 1000)
    for port, protocol in protocols.items():
        calls, answers = f"-p tcp --dport {port}", f"-p tcp --sport {port}"
        if chosen.is_closed:
            lines += [
                f"-A onebaton-from {calls} {_has(protocol.vote)} -j MARK --set-mark {_REJECT_MARK}",
                f"-A onebaton-from {calls} {_has(protocol.replicate)} {_reset(REJECTED)}",
                f"-A onebaton-to {answers} {_has(protocol.success)} -j MARK --set-mark {_RESET_MARK}",
            ]
        lines += [
            *(
                f"-A onebaton-from {calls} {rule}"
                for rule in _judge_calls(protocol, chosen, following_s)
            ),
            *(f"-A onebaton-from {answers} {rule}" for rule in _judge_answers(protocol)),
            f"-A onebaton-to {calls} {_IS_ALIVE} {_has(protocol.replicate)} {_note(_LED)}",
            f"-A onebaton-to {answers} {_has(protocol.success)} {_note(HEARD)}",
        ]
    # The first packet ends this side's connection. When it is repeated, the other side is told.
    is_open = f"-m mark --mark {_REJECT_MARK} -m socket"
    lines.append(f"-A onebaton-from {is_open} -j MARK --set-mark {_RESET_MARK}")
    return "\n".join([*lines, "COMMIT\n"])


def _judge_calls(protocol: wire.Protocol, chosen: Filter, following_s: int) -> Iterator[str]:
    for call in (protocol.vote, protocol.replicate):
        yield f"{_is_noted(_LED)} {_has(call)} {_reset(CHALLENGED)}"
    # The candidate sends it again, so the successor of a planned step loses no round.
    yield f"{_is_noted(HEARD)} --seconds {following_s} {_has(protocol.vote)} -j DROP"
    for heartbeat in protocol.heartbeats:
        # An address that no server has keeps the rule, and so its list, in the kernel.
        senders = ",".join(sorted(chosen.distrusted)) or "127.0.0.1"
        yield f"-s {senders} {_matches(heartbeat)} {_reset(REJECTED)}"


def _judge_answers(protocol: wire.Protocol) -> Iterator[str]:
    for refusal in protocol.refusals:
        yield f"{_is_noted(_LED)} {_matches(refusal)} {_reset(CHALLENGED)}"
    for failed_login in protocol.failed_logins:
        yield f"{_has(failed_login)} {_reset(CHALLENGED)}"
    yield f"{_has(protocol.success)} -m recent --name onebaton-{_CONFIRMED} --set"


def _has(content: bytes, negation: str = "") -> str:
    # Unlike the algorithm bm, kmp finds bytes that are spread over a packet's buffers.
    return f'-m string --algo kmp {negation}--hex-string "|{content.hex()}|"'


def _matches(match: wire.Match) -> str:
    return " ".join([*map(_has, match[0]), *(_has(content, "! ") for content in match[1])])


def _note(name: str) -> str:
    return f"-m recent --name onebaton-{name} --mask 0.0.0.0 --set"


def _is_noted(name: str) -> str:
    return f"-m recent --name onebaton-{name} --mask 0.0.0.0 --rcheck"


def _reset(note: str) -> str:
    return f"{_note(note)} -j MARK --set-mark {_REJECT_MARK}"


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
