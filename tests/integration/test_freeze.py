"""A zone of three real machines is stopped at once, and nothing acknowledged is lost."""

import errno
import math
import socket
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.integration.frontend_lab import Lab, endpoint, found_and_seed, front_ends, wait_for

from onebaton.core.errors import UnavailableError
from onebaton.core.model.node import SshTarget

pytestmark = pytest.mark.integration

DRAIN_S = 0.05


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("freeze"), 3, subnet="10.201.33") as lab:
        first, *rest = lab.hosts
        found_and_seed(lab, first, rest)
        for number, host in enumerate(rest, start=1):
            server = f'SERVER=[NAME="{host.name}",ENDPOINT="{endpoint(host)}"]'
            assert lab.call(first, "one.zone.addserver", 0, server)[0]
            lab.frontends.configuration.configure(host, server_id=number, election_timeout_ms=5000)
            lab.frontends.raft.ship_log(first, host)
            lab.frontends.service.start(host, timeout_s=60)
            wait_for(lambda h=host: lab.raft(h)["STATE"] == 2, "a follower")
        yield lab


def restart(lab: Lab) -> None:
    for host in lab.hosts:
        lab.frontends.service.start(host, timeout_s=60)
    # Steered: the first one's timeout is the shortest.
    wait_for(lambda: lab.raft(lab.hosts[0])["STATE"] == 3, "the first one to lead")
    wait_for(lambda: lab.frontends.facts(lab.hosts[0]).holds_vip, "the virtual IP")


def assert_stopped(lab: Lab, host: SshTarget) -> None:
    assert lab.sh(host, "pgrep -x oned", check=False) == ""
    facts = lab.frontends.facts(host)
    assert (facts.oned_active, facts.oned_masked, facts.holds_vip) == (False, True, False)
    assert lab.sh(host, "ls /var/lock/one/one", check=False) == ""
    assert "onebaton" not in lab.sh(host, "nft list tables")


def freeze(lab: Lab) -> float:
    first, *rest = lab.hosts
    # As a step does: connections stand when time begins to count.
    lab.frontends.facts_of(lab.hosts)
    began = time.monotonic()
    lab.frontends.service.freeze(first, rest, drain_s=DRAIN_S)
    return time.monotonic() - began


def test_what_was_acknowledged_is_in_the_leaders_database(lab):
    first, second, _ = lab.hosts
    wait_for(lambda: lab.frontends.facts(first).holds_vip, "the virtual IP")
    # The leader's own hook is at work for ten seconds after its election.
    time.sleep(11)
    acknowledged: list[int] = []
    stop = threading.Event()

    def hammer(through: SshTarget) -> None:
        while not stop.is_set():
            try:
                acknowledged.append(lab.write(through, "hammered"))
            except (OSError, AssertionError):
                return

    writers = [threading.Thread(target=hammer, args=(host,)) for host in (first, second)]
    for writer in writers:
        writer.start()
    wait_for(lambda: len(acknowledged) > 20, "the first writes")
    took = freeze(lab)
    stop.set()
    for writer in writers:
        writer.join()
    sys.stdout.write(f"frozen in {took:.2f} s under {len(acknowledged)} writes\n")
    for host in lab.hosts:
        assert_stopped(lab, host)
    applied = lab.frontends.raft.log_position(first).last_applied
    assert all(lab.frontends.raft.log_position(host).last_applied <= applied for host in lab.hosts)
    held = lab.sh(first, "mariadb -N opennebula -e 'SELECT oid FROM document_pool'").split()
    assert {str(number) for number in acknowledged} <= set(held)


def test_what_is_stopped_already_stays_stopped(lab):
    took = freeze(lab)
    sys.stdout.write(f"frozen once more in {took:.2f} s\n")
    # RestartSec is 5 s.
    time.sleep(6)
    for host in lab.hosts:
        assert_stopped(lab, host)


def test_one_that_is_not_reached_does_not_keep_the_others_running(lab):
    # Right after an election: the leader's hook is still at work.
    restart(lab)
    first, second, third = lab.hosts
    gone = SshTarget("gone", first.address.rsplit(".", 1)[0] + ".99")
    with pytest.raises(UnavailableError, match="gone may still run") as caught:
        lab.frontends.service.freeze(first, [second, gone, third], drain_s=DRAIN_S)
    assert f"{second.name}: stopped" in caught.value.details
    for host in lab.hosts:
        assert_stopped(lab, host)
    # The leader's own machine may be the one.
    restart(lab)
    with pytest.raises(UnavailableError, match="gone may still run"):
        lab.frontends.service.freeze(gone, lab.hosts, drain_s=DRAIN_S)
    for host in lab.hosts:
        assert_stopped(lab, host)


def test_clients_wait_while_the_virtual_ip_is_on_nobody(lab):
    restart(lab)
    sshd = (lab.vip.address, 22)
    socket.create_connection(sshd, timeout=10).close()
    former_holder = "02:00:00:00:00:01"
    entry = f"{lab.vip.address} dev eth0 lladdr {former_holder} nud stale"
    lab.sh(lab.hosts[0], f"ip neighbour replace {entry}")
    freeze(lab)
    assert former_holder not in lab.sh(lab.hosts[0], "ip neighbour")
    with ThreadPoolExecutor() as pool:
        patient = pool.submit(socket.create_connection, sshd, timeout=10)
        time.sleep(4)
        lab.sh(lab.hosts[1], f"ip address add {lab.vip.cidr} dev eth0")
        patient.result().close()
    lab.sh(lab.hosts[1], f"ip address del {lab.vip.cidr} dev eth0")


def test_clients_of_the_virtual_ip_wait_for_the_next_leader_without_an_error(lab):
    first, second, _ = lab.hosts
    restart(lab)
    lab.frontends.service.stop(second, mask=False, timeout_s=60)
    lab.frontends.configuration.configure(second, server_id=1, election_timeout_ms=1000)
    lab.frontends.service.start(second, timeout_s=60)

    def is_level() -> bool:
        if lab.raft(second)["LOG_INDEX"] == lab.raft(first)["LOG_INDEX"]:
            return True
        # What a restarted follower missed is sent to it with the next write, and not before.
        lab.write(first, "for a follower that missed something")
        return False

    wait_for(is_level, "the same log")
    stop, cut_at = threading.Event(), math.inf

    def write() -> None:
        while not stop.is_set():
            try:
                lab.write(SshTarget("vip", lab.vip.address), "of a patient client")
            except OSError as error:
                # A machine looks for an address for 3 s: longer, and its clients are told.
                if error.errno != errno.EHOSTUNREACH or time.monotonic() < cut_at + 3:
                    raise
            except AssertionError as error:
                # The new leader itself refuses calls until it has committed its last record.
                if "is replicating log" not in str(error):
                    raise
            # All of them together write less than a follower can be sent.
            time.sleep(0.3)

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(write) for _ in range(8)]
        time.sleep(1)
        cut_at = time.monotonic()
        lab.frontends.service.cut_off_leader(first, drain_s=0.2)
        wait_for(lambda: lab.raft(second)["STATE"] == 3, "the second one to lead")
        time.sleep(1)
        stop.set()
        for client in clients:
            client.result()


def test_a_call_that_takes_longer_than_the_drain_is_answered(lab):
    first = lab.hosts[0]
    lab.frontends.service.start(first, timeout_s=60)
    with ThreadPoolExecutor() as pool:
        lab.sh(first, "pkill -STOP mariadbd")
        slow = pool.submit(lab.call, first, "one.documentpool.info", -2, -1, -1, 200)
        time.sleep(0.5)
        cutting = pool.submit(lab.frontends.service.cut_off_leader, first, drain_s=1.0)
        wait_for(lambda: "onebaton" in lab.sh(first, "nft list tables"), "the drain")
        time.sleep(1.5)
        lab.sh(first, "pkill -CONT mariadbd")
        assert slow.result()[0]
        cutting.result()
    assert_stopped(lab, first)


def test_a_record_on_its_way_over_grpc_is_waited_for(lab):
    first, second, _ = lab.hosts
    lab.frontends.service.start(first, timeout_s=60)
    hold = "systemd-run --unit held python3 -c 'import socket, time; s = {}; time.sleep(120)'"
    address = f'("{second.address}", 2634)'
    lab.sh(second, hold.format(f"socket.create_server({address})"))
    wait_for(lambda: lab.sh(second, "ss -Hltn sport = :2634"), "the follower's port")
    lab.sh(first, hold.format(f"socket.create_connection({address})"))
    wait_for(lambda: lab.sh(first, "ss -Htn dport = :2634"), "the leader's connection")
    with ThreadPoolExecutor() as pool:
        cutting = pool.submit(lab.frontends.service.cut_off_leader, first, drain_s=30.0)
        wait_for(lambda: "onebaton" in lab.sh(first, "nft list tables"), "the drain")
        time.sleep(1)
        assert lab.sh(first, "pgrep -x oned", check=False)
        lab.sh(first, "systemctl stop held")
        cutting.result()
    lab.sh(second, "systemctl stop held")
    assert_stopped(lab, first)


def test_the_successor_does_not_wait_for_the_clean_up_by_systemd(lab):
    """Its request for a vote is refused, not dropped, and it is alone with the virtual IP."""
    first = lab.hosts[0]
    lab.frontends.service.start(first, timeout_s=60)
    spy = "/usr/local/sbin/systemctl"
    lab.sh(
        first,
        f"ip address replace {lab.vip.cidr} dev eth0; printf '%s\\n' '#!/bin/sh' "
        "'[ $1 != kill ] || { nft list tables; ip -o address; } >> /tmp/at-clean-up' "
        f"""'exec /bin/systemctl "$@"' > {spy}; chmod +x {spy}""",
    )
    lab.frontends.service.cut_off_leader(first, drain_s=DRAIN_S)
    seen = lab.sh(first, f"rm {spy}; cat /tmp/at-clean-up")
    assert first.address in seen
    assert "onebaton_cut" not in seen
    assert lab.vip.cidr not in seen
    assert_stopped(lab, first)
