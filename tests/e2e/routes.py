"""This machine's route to the clones behind a router."""

import contextlib
from collections.abc import Iterator

from tests.e2e.running import run


@contextlib.contextmanager
def route(*words: str) -> Iterator[None]:
    """The words are those of ``ip route add``."""
    assert run(["ip", "route", "replace", *words]).status == 0
    try:
        yield
    finally:
        run(["ip", "route", "del", *words])


@contextlib.contextmanager
def without_nat(subnet: str) -> Iterator[None]:
    """Packets to the subnet keep their source address.

    If the kernel filters bridged packets, podman's NAT gives them this machine's address.
    """
    rule = ["POSTROUTING", "--table", "nat", "--destination", subnet, "--jump", "ACCEPT"]
    assert run(["iptables", "--wait", "--insert", *rule]).status == 0
    try:
        yield
    finally:
        run(["iptables", "--wait", "--delete", *rule])
