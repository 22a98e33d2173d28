"""The bytes by which the packet filter recognises Raft's calls and their answers.

Users' text cannot contain those that decide on a record: XML-RPC escapes ``<``, and SQL escapes or
lacks the other first bytes. ``problems.py`` reports a release whose calls look different.
"""

from typing import NamedTuple

#: What a packet has to contain, and what it must not.
Match = tuple[tuple[bytes, ...], tuple[bytes, ...]]
#: Supervisors ask for the status by XML-RPC, whichever protocol Raft uses.
STATUS = b"<methodName>one.zone.raftstatus<"


class Protocol(NamedTuple):
    """``heartbeats`` and ``refusals`` are alternatives."""

    vote: bytes
    replicate: bytes
    success: bytes
    #: Those of another term than the trusted one.
    heartbeats: list[Match]
    #: The answers that would make a leader of the given term step down.
    refusals: list[Match]
    #: Those that the caller would take for term -1.
    failed_logins: list[bytes]


def describe_xml_rpc(trusted_term: int) -> Protocol:
    def parameter(value: bytes) -> bytes:
        return b"<param><value>" + value + b"</value></param>\r\n"

    trusted = (
        parameter(b"<i4>%d</i4>" % trusted_term)
        + parameter(b"<i8>0</i8>")
        + parameter(b"<i4>0</i4>")
    )
    return Protocol(
        vote=b"<methodName>one.zone.voterequest<",
        replicate=b"<methodName>one.zone.replicate<",
        success=b"<boolean>1</boolean></value>\r\n<value><i4>",
        heartbeats=[
            ((parameter(b"<i8>-1</i8>") + parameter(b"<string></string>"),), (trusted[14:],))
        ],
        refusals=[((b"<string>[one.zone.replicate] Leader term (",), ())],
        failed_logins=[
            b"<string>[one.zone.%s] User couldn" % method
            for method in (b"replicate", b"voterequest")
        ],
    )


def describe_grpc(term: int, trusted_term: int) -> Protocol:
    """The messages are those of ``zone.proto``. A field with the value 0 or false is not sent."""
    # fed_index is a heartbeat's last field. In a record, sql follows it.
    no_fed_index, sql, next_frame = b"\x48" + _encode(2**64 - 1), b"\x52", b"\x00"
    trusted = b"\x20" + _encode(trusted_term) + no_fed_index
    # A refusal has only the term, behind the message's length. A window update can end like that.
    refusals = [b"\0\0\0\0%c\x10" % length for length in range(2, 7)]
    harmless = refusals[len(_encode(term)) - 1] + _encode(term)
    return Protocol(
        vote=b"\x05:path\x1a/one.zone.ZoneService/Vote",
        replicate=b"\x05:path\x22/one.zone.ZoneService/ReplicateLog",
        success=b"\x08\x01\x10",
        heartbeats=[
            ((no_fed_index,), (trusted, no_fed_index + sql)),
            ((no_fed_index + next_frame,), (trusted,)),
        ],
        refusals=[((refusal,), (harmless, b"\x08\0\0\0" + refusal)) for refusal in refusals],
        failed_logins=[],
    )


def _encode(number: int) -> bytes:
    """As a varint of Protocol Buffers."""
    groups = [number >> shift & 0x7F for shift in range(0, max(1, number.bit_length()), 7)]
    return bytes([*(group | 0x80 for group in groups[:-1]), groups[-1]])
