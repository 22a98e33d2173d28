"""Which connections a leader waits for before it is stopped."""

import subprocess

import pytest

from onebaton.core.shell import text_of

ZONE = "10.0.0.11 10.0.0.12"
CLIENT, GRPC_CLIENT = "10.0.0.100:2633 10.0.0.1:40000", "[::ffff:10.0.0.100]:2634 10.0.0.1:40000"
FOLLOWER, SLAVE = "10.0.0.11:40000 10.0.0.12:2633", "10.0.0.11:40000 10.0.0.120:2633"
GRPC_FOLLOWER = "[::ffff:10.0.0.11]:40000 [::ffff:10.0.0.12]:2634"
GRPC_SLAVE = "[::ffff:10.0.0.11]:40000 [::ffff:10.0.0.120]:2634"
RECEIVED_LAST = "bytes_acked:400 bytes_received:300 lastsnd:90 lastrcv:8"
SENT_LAST = "bytes_acked:400 bytes_received:300 lastsnd:8 lastrcv:90"


def established(ends: str, counters: str = "") -> str:
    return f"ESTAB 0 0 {ends}\n\t cubic rto:204 rcvmss:536 {counters}\n"


@pytest.mark.parametrize(
    ("listed", "servers", "expected"),
    [
        (f"SYN-RECV 0 0 {CLIENT}\n", ZONE, ["connecting"]),
        (established(CLIENT), ZONE, ["connecting"]),
        (established(CLIENT, "bytes_received:300"), ZONE, ["waiting"]),
        (established(CLIENT, RECEIVED_LAST), ZONE, ["waiting"]),
        (established(CLIENT, SENT_LAST), ZONE, []),
        (established(GRPC_CLIENT, SENT_LAST), ZONE, ["grpc"]),
        (established(FOLLOWER, SENT_LAST), ZONE, ["confirming"]),
        (established(FOLLOWER), "", ["confirming"]),
        (established(FOLLOWER, RECEIVED_LAST), ZONE, []),
        (established(GRPC_FOLLOWER, RECEIVED_LAST), ZONE, ["grpc"]),
        (established(GRPC_SLAVE, SENT_LAST), ZONE, []),
        (established(SLAVE, SENT_LAST), ZONE, []),
        (established(FOLLOWER) + established(SLAVE), ZONE, ["confirming"]),
    ],
)
def test_calls_in_progress(listed, servers, expected):
    variables = ["-v", "port=2633", "-v", "grpc_port=2634", "-v", f"servers={servers}"]
    command = ["awk", *variables, text_of("machines/node/service/connections.awk")]
    assert subprocess.check_output(command, input=listed, text=True, timeout=30).split() == expected
