"""The rules of the packet filter that holds the invariants of ``raft_rules.py``.

Only iptables can search a packet for bytes, so its table ``mangle`` judges the packets of the other
servers. Only nftables can change a packet, so that a rejected call ends on both sides: one by gRPC
would otherwise never end. The kernel notes what it has seen in lists of ``xt_recent``.
"""

from collections.abc import Iterator

from onebaton.supervisor import wire
from onebaton.supervisor.model import Filter
from onebaton.supervisor.settings import Settings
from onebaton.supervisor.zone_observer import CHALLENGED, HEARD, REJECTED

TABLE = "inet onebaton_supervisor"
#: The image's units read the first list too. The second has an entry for each server.
LED, CONFIRMED = "led", "confirmed"
#: The supervisor renews this entry for as long as its server is blocked.
CLOSED = "closed"
#: This server has asked for a vote. A write that a follower forwards has the same answer.
_STANDS = "stands"
#: The ignored requests of each candidate.
_ASKED = "asked"
#: A packet with the first mark is answered by a reset. With the second, it becomes one.
_REJECT_MARK, _RESET_MARK = 0x6F6E6561, 0x6F6E6562
#: Newer kernels skip ``tcp flags set``, which writes the header's length too. The urgent pointer
#: takes the difference of the flags, so that the checksum stays valid.
_TURN_INTO_RESET = "tcp flags == psh | ack @th,144,16 set 0x14 @th,104,8 set 0x04"
#: Without timestamps, and with them.
_TCP_HEADER_WORDS = (5, 8)
#: The kernel also repeats the last calls of a killed ``oned``. Their sockets have no owner.
_IS_ALIVE = "-m owner --socket-exists"
_HOOKS = {"INPUT": "onebaton-in", "OUTPUT": "onebaton-out"}
#: The chains for packets from and to another server.
_FROM, _TO = "onebaton-from", "onebaton-to"


def format_nftables(chosen: Filter, settings: Settings) -> str:
    ports = f"{{ {settings.port}, {settings.grpc_port} }}"
    # The supervisor runs as root, and still has to see when a server is back.
    refusals = "".join(
        f"ip daddr {one} tcp dport {ports} meta skuid != 0 reject with tcp reset\n"
        for one in sorted(chosen.refused)
    )
    marked = f"meta mark {{ {_REJECT_MARK}, {_RESET_MARK} }}"
    garbling = "".join(
        f"{marked} tcp dport {settings.port} {_garble(words)} accept\n"
        for words in _TCP_HEADER_WORDS
    )
    resets = (
        f"meta mark {_RESET_MARK} tcp dport != {settings.port} {_TURN_INTO_RESET} accept\n"
        f"{marked} tcp flags & rst == 0 reject with tcp reset\n"
    )
    return f"""table {TABLE}
delete table {TABLE}
table {TABLE} {{
chain input {{ type filter hook input priority -20;
{garbling}{resets}}}
chain output {{ type filter hook output priority -20;
{resets}{refusals}}}
}}
"""


def _garble(header_words: int) -> str:
    """Swap the halves of "POST", which keeps the checksum. ``oned`` then answers with an error.

    Its XML-RPC server exits if a connection is reset before it has begun to read.
    """
    method = f"@th,{32 * header_words},32"
    return f"tcp doff {header_words} {method} 0x{b'POST'.hex()} {method} set 0x{b'STPO'.hex()}"


def format_iptables(chosen: Filter, settings: Settings, present: str) -> str:
    """The input of ``iptables-restore --noflush``, if the table has the rules ``present``."""
    lines = ["*mangle", *(f":{chain} - [0:0]" for chain in (*_HOOKS.values(), _FROM, _TO))]
    lines += [f"-I {hook} -j {own}" for hook, own in _HOOKS.items() if f"-j {own}\n" not in present]
    for peer in sorted(chosen.peers):
        lines += [f"-A onebaton-in -s {peer} -j {_FROM}", f"-A onebaton-out -d {peer} -j {_TO}"]
    following_s = max(1, 2 * settings.broadcast_timeout_ms // 1000)
    for port, protocol in (
        (settings.port, wire.describe_xml_rpc(chosen.trusted_term)),
        (settings.grpc_port, wire.describe_grpc(chosen.term, chosen.trusted_term)),
    ):
        for chain, side, rules in (
            (_FROM, "dport", _judge_calls(protocol, chosen, following_s)),
            (_FROM, "sport", _judge_answers(protocol)),
            (_TO, "dport", _note_own_calls(protocol)),
            (_TO, "sport", _judge_own_answers(protocol)),
        ):
            lines += [f"-A {chain} -p tcp --{side} {port} {rule}" for rule in rules]
    # The other supervisors' calls would wait too, and use up the connections of a blocked oned.
    status = f"--dport {settings.port} {_is_noted(CLOSED, 1)} {_has(wire.STATUS)}"
    lines.append(f"-A {_FROM} -p tcp {status} -j MARK --set-mark {_REJECT_MARK}")
    # The first packet ends this side's connection. When it is repeated, the other side is told.
    lines.append(
        f"-A {_FROM} -m mark --mark {_REJECT_MARK} -m socket -j MARK --set-mark {_RESET_MARK}"
    )
    return "\n".join([*lines, "COMMIT\n"])


def _judge_calls(protocol: wire.Protocol, chosen: Filter, following_s: int) -> Iterator[str]:
    for call in (protocol.vote, protocol.replicate):
        yield f"{_is_noted(LED)} {_has(call)} {_reset(CHALLENGED)}"
    yield f"{_is_noted(CLOSED, 1)} {_has(protocol.vote)} -j MARK --set-mark {_REJECT_MARK}"
    yield f"{_is_noted(CLOSED, 1)} {_has(protocol.replicate)} {_reset(REJECTED)}"
    # A request is dropped twice: the successor of a planned step is a moment early, and TCP repeats
    # it. Then it is rejected, because a candidate's election timer stands still during its call.
    vote = f"-m mark ! --mark {_REJECT_MARK} {_has(protocol.vote)}"
    asked = f"-m recent --name onebaton-{_ASKED}"
    is_third = f"{asked} --set {asked} --rcheck --seconds 2 --hitcount 3"
    yield f"{_is_noted(HEARD, following_s)} {vote} {is_third} -j MARK --set-mark {_REJECT_MARK}"
    yield f"{_is_noted(HEARD, following_s)} {vote} -j DROP"
    for heartbeat in protocol.heartbeats:
        # An address that no server has keeps the rule, and so its list, in the kernel.
        senders = ",".join(sorted(chosen.distrusted)) or "127.0.0.1"
        yield f"-s {senders} {_matches(heartbeat)} {_reset(REJECTED)}"


def _note_own_calls(protocol: wire.Protocol) -> Iterator[str]:
    yield f"{_IS_ALIVE} {_has(protocol.vote)} {_note(_STANDS)}"
    yield f"{_IS_ALIVE} {_has(protocol.replicate)} {_note(LED)}"


def _judge_own_answers(protocol: wire.Protocol) -> Iterator[str]:
    yield f"{_has(protocol.success)} {_note(HEARD)} {_take_note(_STANDS)}"
    yield f"{_is_noted(CLOSED, 1)} {_has(protocol.success)} -j MARK --set-mark {_RESET_MARK}"


def _judge_answers(protocol: wire.Protocol) -> Iterator[str]:
    for refusal in protocol.refusals:
        yield f"{_is_noted(LED)} {_matches(refusal)} {_reset(CHALLENGED)}"
    for failed_login in protocol.failed_logins:
        yield f"{_has(failed_login)} {_reset(CHALLENGED)}"
    # Any vote may be the deciding one, and the winner may never get to send a heartbeat.
    confirm = f"-m recent --name onebaton-{CONFIRMED} --set"
    yield f"{_has(protocol.success)} {confirm} {_take_note(_STANDS)} {_note(LED)}"


def _has(content: bytes, negation: str = "") -> str:
    # Unlike the algorithm bm, kmp finds bytes that are spread over a packet's buffers.
    return f'-m string --algo kmp {negation}--hex-string "|{content.hex()}|"'


def _matches(match: wire.Match) -> str:
    return " ".join([*map(_has, match[0]), *(_has(content, "! ") for content in match[1])])


def _note(name: str) -> str:
    return f"-m recent --name onebaton-{name} --mask 0.0.0.0 --set"


def _take_note(name: str) -> str:
    """Matches if the note exists, and removes it."""
    return f"-m recent --name onebaton-{name} --mask 0.0.0.0 --remove"


def _is_noted(name: str, within_s: int = 0) -> str:
    age = f" --seconds {within_s}" if within_s else ""
    return f"-m recent --name onebaton-{name} --mask 0.0.0.0 --rcheck{age}"


def _reset(note: str) -> str:
    return f"{_note(note)} -j MARK --set-mark {_REJECT_MARK}"
