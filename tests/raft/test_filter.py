"""The packet filter in this machine's kernel, with the bytes that real servers exchange.

Each test has a network namespace of its own.
"""

import ctypes
import socket
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.standin.onecore import xmlrpc

from onebaton.supervisor import firewall, programs
from onebaton.supervisor.model import Filter
from onebaton.supervisor.settings import Settings

pytestmark = pytest.mark.integration

CLONE_NEWNET = 0x40000000
OWN, PEER, CLIENT, XML, GRPC = "127.0.0.2", "127.0.0.3", "127.0.0.4", 2633, 2634
PEERS, TERM = frozenset({PEER}), 202
NO_FED_INDEX = b"H" + b"\xff" * 9 + b"\x01"
POST = b"POST /RPC2 HTTP/1.1\r\n\r\n"
WINDOW_UPDATE = b"\0\0\x04\x08\0\0\0\0\0\0?\0\x05"
each_port = pytest.mark.parametrize("port", [XML, GRPC], ids=["XML-RPC", "gRPC"])


def frame(message: bytes) -> bytes:
    return (len(message) + 5).to_bytes(3) + b"\0\0\0\0\0\x01\0" + len(message).to_bytes(4) + message


def varint(term: int) -> bytes:
    return bytes([term % 128 + 128, term // 128])


def grpc_call(method: bytes, message: bytes) -> bytes:
    path = b"/one.zone.ZoneService/" + method
    return (
        b"\x01\x04\0\0\0\x01@\x05:path%c%s@\n:authority" % (len(path), path)
        + frame(message)
        + WINDOW_UPDATE
    )


def replicate(port: int, term: int, sql: str = "") -> bytes:
    """Without a statement, a heartbeat."""
    if port == GRPC:
        record = (
            b"(\x0e0\x028\r@\x02" + NO_FED_INDEX + b"RL" + sql.encode() if sql else NO_FED_INDEX
        )
        return grpc_call(b"ReplicateLog", b"\n\x01S\x18\r " + varint(term) + record)
    long, index = xmlrpc.Long, 14 * bool(sql)
    numbers = [0, long(13), term, long(index), term * bool(sql), long(index), 0, long(-1)]
    return POST + xmlrpc.write_call("one.zone.replicate", ["S", *numbers, sql])


def vote(port: int) -> bytes:
    if port == GRPC:
        return grpc_call(b"Vote", b"\n\x01S\x10\xcb\x01\x18\x01 \x0f(\x02")
    return POST + xmlrpc.write_call("one.zone.voterequest", ["S", 203, 1, xmlrpc.Long(15), 2])


def success(port: int) -> bytes:
    return (
        frame(b"\x08\x01\x10" + varint(TERM))
        if port == GRPC
        else xmlrpc.write_answer([True, TERM, 0])
    )


def refusal(port: int, term: int, text: str) -> bytes:
    if port == GRPC:
        return frame(b"\x10" + varint(term))
    return xmlrpc.write_answer([False, f"[one.zone.replicate] {text}", 2048, term])


@pytest.fixture
def wall(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[firewall.Firewall]:
    library = ctypes.CDLL(None)
    monkeypatch.setattr(firewall, "STORED_FILTER", tmp_path / "filter.json")
    monkeypatch.setattr(firewall, "_LISTS", Path("/proc/thread-self/net/xt_recent"))
    with Path("/proc/thread-self/ns/net").open() as original:
        assert library.unshare(CLONE_NEWNET) == 0
        try:
            programs.run("ip", "link", "set", "lo", "up")
            (made := firewall.Firewall(Settings())).load(Filter(PEERS, TERM))
            yield made
        finally:
            assert library.setns(original.fileno(), CLONE_NEWNET) == 0


def exchange(
    caller: str,
    callee: str,
    port: int,
    call: bytes,
    answer: bytes = b".",
    *,
    patience_s: float = 0.1,
) -> str:
    """What becomes of a call: answered, dropped, or rejected on its way there or back."""
    with (
        socket.create_server(("", port)) as server,
        socket.create_connection((callee, port), 0.1, (caller, 0)) as near,
        server.accept()[0] as far,
    ):
        far.settimeout(patience_s)
        for sender, receiver, content, name in (
            (near, far, call, "call"),
            (far, near, answer, "answer"),
        ):
            sender.sendall(content)
            try:
                if (received := receiver.recv(65536)) != content:
                    assert received == b"STPO" + content[4:]
                    return f"{name} rejected"
            except ConnectionResetError:
                assert receiver.getsockname()[1] != XML, "that can end oned"
                if sender.getsockname()[0] == PEER:
                    sender.settimeout(2)
                    with pytest.raises(ConnectionResetError):
                        sender.recv(1)
                return f"{name} rejected"
            except TimeoutError:
                return f"{name} dropped"
    return "answered"


def lead(port: int) -> None:
    assert exchange(OWN, PEER, port, replicate(port, TERM), success(port)) == "answered"


@each_port
def test_nothing_of_another_term_reaches_a_leader(wall: firewall.Firewall, port: int):
    lead(port)
    assert (wall.has_led, {*wall.read_notes()}) == (True, {PEER})
    outdated = refusal(port, TERM + 1, f"Leader term ({TERM}) is outdated ({TERM + 1})")
    assert exchange(OWN, PEER, port, replicate(port, TERM), outdated) == "answer rejected"
    assert "challenged" in wall.read_notes()
    for call in (vote(port), replicate(port, TERM + 1), replicate(port, TERM + 1, "DO 0")):
        assert exchange(PEER, OWN, port, call) == "call rejected"
    wall.end_protection()
    time.sleep(1.1)
    assert exchange(PEER, OWN, port, vote(port)) == "answered"


@each_port
def test_a_leader_still_learns_what_its_follower_lacks(wall: firewall.Firewall, port: int):
    lead(port)
    mismatch = refusal(port, TERM, "Previous log record missmatch")
    # It answers a record of 0x310 bytes, and ends like a refusal.
    for answer in (mismatch, b"\0\0\x04\x08\0\0\0\0\0\0\0\x03\x10"):
        assert exchange(OWN, PEER, port, replicate(port, TERM, "DO 0"), answer) == "answered"
    assert "challenged" not in wall.read_notes()


@pytest.mark.usefixtures("wall")
def test_no_server_takes_a_failed_login_for_a_term():
    text = "[one.zone.voterequest] User couldn't be authenticated, aborting call."
    assert (
        exchange(OWN, PEER, XML, vote(XML), xmlrpc.write_answer([False, text, 256, -1]))
        == "answer rejected"
    )


@each_port
@pytest.mark.usefixtures("wall")
def test_a_follower_that_hears_its_leader_ignores_candidates(port: int):
    assert exchange(PEER, OWN, port, vote(port)) == "answered"
    assert exchange(PEER, OWN, port, replicate(port, TERM), success(port)) == "answered"
    assert exchange(PEER, OWN, port, vote(port)) == "call dropped"
    assert exchange(CLIENT, OWN, port, vote(port)) == "answered"


@each_port
@pytest.mark.usefixtures("wall")
def test_an_ignored_candidate_does_not_wait_for_long(port: int):
    assert exchange(PEER, OWN, port, replicate(port, TERM), success(port)) == "answered"
    assert exchange(PEER, OWN, port, vote(port), patience_s=0.95) == "call rejected"


@each_port
def test_a_vote_protects_a_winner_before_its_first_heartbeat(wall: firewall.Firewall, port: int):
    assert exchange(OWN, PEER, port, vote(port), success(port)) == "answered"
    assert wall.has_led
    assert exchange(PEER, OWN, port, vote(port)) == "call rejected"


@each_port
def test_a_forwarded_write_is_not_taken_for_a_vote(wall: firewall.Firewall, port: int):
    assert exchange(OWN, PEER, port, vote(port), refusal(port, TERM, "Already voted")) == "answered"
    assert exchange(PEER, OWN, port, replicate(port, TERM), success(port)) == "answered"
    assert exchange(OWN, PEER, port, b"a write", success(port)) == "answered"
    assert not wall.has_led


@each_port
def test_only_heartbeats_of_a_distrusted_server_are_rejected(wall: firewall.Firewall, port: int):
    wall.load(Filter(PEERS, TERM, distrusted=PEERS, trusted_term=TERM))
    assert exchange(PEER, OWN, port, replicate(port, TERM)) == "answered"
    assert exchange(PEER, OWN, port, replicate(port, TERM + 1, "DO 0")) == "answered"
    assert "rejected" not in wall.read_notes()
    assert exchange(PEER, OWN, port, replicate(port, TERM + 1)) == "call rejected"
    assert "rejected" in wall.read_notes()


@each_port
def test_a_blocked_server_neither_takes_nor_confirms_a_call(wall: firewall.Firewall, port: int):
    for call in (vote(port), replicate(port, TERM, "DO 0")):
        wall.close_briefly()
        assert exchange(PEER, OWN, port, call) == "call rejected"
    wall.close_briefly()
    assert exchange(PEER, OWN, port, b"an earlier call", success(port)) == "answer rejected"
    time.sleep(1.1)
    assert exchange(PEER, OWN, port, replicate(port, TERM), success(port)) == "answered"


def test_a_blocked_server_keeps_no_connection_for_another_supervisor(wall: firewall.Firewall):
    call = POST + xmlrpc.write_call("one.zone.raftstatus", ["S"])
    assert exchange(PEER, OWN, XML, call) == "answered"
    wall.close_briefly()
    assert exchange(PEER, OWN, XML, call) == "call rejected"
    assert exchange(CLIENT, OWN, XML, call) == "answered"


@each_port
def test_a_users_text_stays_text(wall: firewall.Firewall, port: int):
    text = "<methodName>one.zone.voterequest< :path/one.zone.ZoneService/Vote <string></string>"
    wall.load(Filter(PEERS, TERM, distrusted=PEERS))
    for _ in range(2):
        assert exchange(PEER, OWN, port, replicate(port, TERM, text), success(port)) == "answered"


def test_the_next_supervisor_takes_the_filter_over(wall: firewall.Firewall):
    lead(GRPC)
    (successor := firewall.Firewall(Settings())).load()
    assert (successor.filter, successor.has_led) == (wall.filter, True)


def test_a_reload_of_the_nodes_firewall_is_noticed(wall: firewall.Firewall):
    programs.run("nft", "flush ruleset")
    # The kernel frees the rules a moment later.
    programs.run("nft", "add table inet later; delete table inet later")
    assert wall.filter is None
