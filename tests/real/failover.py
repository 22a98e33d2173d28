"""Elections that onebaton has no part in."""

import contextlib
from collections.abc import Iterator

from tests.e2e.conftest import wait_whole
from tests.e2e.containers import run_script
from tests.e2e.podman_hosts import switch_off, switch_on
from tests.e2e.running import wait_until
from tests.real.estate import Estate, find_hosts

TIMEOUT_S = 300.0


def wait_for_virtual_ip(estate: Estate) -> None:
    """Until the leader alone has it, and clients reach it there.

    A server that led for a moment runs its hook too, for 10 s each time. It can be the last one to
    announce the address, so the leader announces it again, as docs/emergencies.md advises.
    """

    def is_settled() -> bool:
        hooks = (estate.sh(at, "pgrep -f 'raft/vip[.]sh' || true") for at in estate.running())
        return not any(hooks) and estate.vip_holders() == [estate.leader()]

    wait_until("one holder of the virtual IP", is_settled, timeout_s=TIMEOUT_S, interval_s=1)
    estate.sh(estate.leader(), f"arping -c 1 -U -I eth0 {estate.vips[0]}")


def wait_for_other_leader(estate: Estate, former: str) -> None:
    def is_elected() -> bool:
        return estate.leader() not in (None, former)

    wait_until("another leader", is_elected, timeout_s=TIMEOUT_S, interval_s=1)


def crash_leader(estate: Estate) -> None:
    """systemd starts it again, as a follower."""
    former = estate.leader()
    estate.sh(former, "systemctl kill --signal KILL opennebula")
    wait_for_other_leader(estate, former)
    wait_until("the former leader", lambda: estate.raft(former), timeout_s=TIMEOUT_S, interval_s=1)
    wait_for_virtual_ip(estate)


@contextlib.contextmanager
def switched_off(estate: Estate, address: str) -> Iterator[None]:
    """The node's host dies. Its next start writes /etc/hosts again."""
    host = find_hosts(estate)[estate.name_of(address)]
    run_script(host, "cp /etc/hosts /var/tmp/hosts")
    switch_off(host)
    try:
        yield
    finally:
        switch_on(f"onebaton-{estate.name}", host)
        run_script(host, "cat /var/tmp/hosts > /etc/hosts")
    wait_whole(estate, "a", timeout_s=TIMEOUT_S)
