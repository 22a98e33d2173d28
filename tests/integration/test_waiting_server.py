"""A waiting server on real machines: harmless however slowly it starts, then caught up at once.

The tests go down one road; each begins where the one before it ended.
"""

from collections.abc import Iterator

import pytest
from tests.integration.frontend_lab import PASSWORD, Lab, endpoint, found_zone, front_ends, wait_for

from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError
from onebaton.core.model.facts import WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import Server
from onebaton.machines.oned.api import OneZone

pytestmark = pytest.mark.integration

CANDIDATE, FOLLOWER, LEADER = 1, 2, 3
TIMEOUT_MS = 1000
#: The lab's warm-up is 1 s, so that a server stands for election long before its API opens.
SLOW_START_S = 7
#: As the real ``oned`` on an overloaded machine, once: a driver is too slow, and it never ends.
GIVES_UP = """#!/bin/sh
mkdir /run/one/gave-up || exec /usr/bin/oned.real "$@"
sleep 0.1
echo "[Z0][DrM][E]: Unable to start driver 'auth_exe'" >> /var/log/one/oned.log
exec sleep 600
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("waiting"), 2, subnet="10.201.36") as lab:
        yield lab


@pytest.fixture
def leader(lab: Lab) -> SshTarget:
    return lab.hosts[0]


@pytest.fixture
def new(lab: Lab) -> SshTarget:
    return lab.hosts[1]


def zone_to_be(lab: Lab) -> list[Server]:
    """The leader, the new one, and a third that does not exist yet."""
    servers = [Server(i, host.name, endpoint(host)) for i, host in enumerate(lab.hosts)]
    return [*servers, Server(3, "third", "http://10.201.36.13:2633/RPC2", foreseen_in=0)]


def start(lab: Lab, *, start_s: int = 1, term: int = 0, timeout_s: float = 60) -> None:
    """Start the new one; with a term, as a server that the zone lists."""
    new, servers = lab.hosts[1], zone_to_be(lab)
    lab.sh(new, f"sed -i 's/^START_DELAY_S=.*/START_DELAY_S={start_s}/' /etc/one/standin.conf")
    lab.frontends.configuration.configure(
        new, server_id=1, election_timeout_ms=TIMEOUT_MS, servers=servers
    )
    lab.frontends.service.start_waiting(
        new, servers[1], term=term or 1, future=() if term else servers
    )
    lab.frontends.service.wait_admissible(new, timeout_s=timeout_s)


def listed(lab: Lab, host: SshTarget) -> list[str]:
    return [server.endpoint for server in lab.frontends.raft.stored_zone(host).servers]


def stored_term(lab: Lab, host: SshTarget) -> int:
    asked = "SELECT ExtractValue(body, '//TERM') FROM system_attributes WHERE name = 'RAFT_STATE'"
    return int(lab.sh(host, f'mariadb -N opennebula -e "{asked}"'))


def assert_nothing_left(lab: Lab, host: SshTarget) -> None:
    assert "waiting" not in lab.sh(host, "nft list tables; ls /run")
    assert lab.sh(host, "mariadb -N -e 'SELECT @@GLOBAL.innodb_lock_wait_timeout'") == "50"


def wait_released(lab: Lab, host: SshTarget) -> None:
    wait_for(lambda: lab.frontends.facts(host).waiting is None, "it to follow its leader")


def test_after_a_slow_start_it_waits_where_nobody_reaches_it(lab, leader, new):
    found_zone(lab, leader)
    # The leader's term is above the one in which the new server waits.
    OneZone(Secret(f"oneadmin:{PASSWORD}")).heartbeat(endpoint(leader), 5)
    wait_for(lambda: lab.raft(leader)["STATE"] == LEADER, "it to lead again")
    lab.frontends.secrets.copy_secrets(leader, [new])
    lab.frontends.database.seed(leader, [new], timeout_s=60)
    start(lab, start_s=SLOW_START_S)
    facts = lab.frontends.facts(new)
    assert (facts.waiting, facts.has_no_voting_peers) == (WaitingState.READY, True)
    assert (facts.oned_active, facts.oned_enabled, facts.oned_masked) == (True, False, False)
    assert facts.known_servers == {server.known_as for server in zone_to_be(lab)}
    assert listed(lab, new) == [
        endpoint(new), "http://127.0.0.1:1/RPC2", "http://127.0.0.1:2/RPC2"
    ]  # fmt: skip
    with pytest.raises(ConnectionRefusedError):
        lab.raft(new)
    assert "requesting vote" not in lab.sh(new, "cat /var/log/one/oned.log")


def test_admitted_and_listed_it_follows_without_an_election(lab, leader, new):
    term = lab.raft(leader)["TERM"]
    for number in range(20):
        lab.write(leader, f"before-{number}")
    assert lab.frontends.raft.ship_log(leader, new, keep_list=True) >= 20
    assert endpoint(leader) not in listed(lab, new)
    lab.frontends.service.admit(new, term=term)
    assert f"3@10.201.36.13#{term}" in lab.frontends.facts(new).known_servers
    with pytest.raises(RefusedError, match="oned runs"):
        lab.frontends.raft.ship_log(leader, new, keep_list=True)
    raft = lab.raft(new)
    assert (raft["STATE"], raft["TERM"], raft["SERVER_ID"]) == (CANDIDATE, 1, 1)
    server = f'SERVER=[NAME="{new.name}",ENDPOINT="{endpoint(new)}"]'
    assert lab.call(leader, "one.zone.addserver", 0, server)[0]
    wait_released(lab, new)
    # A follower that does not know its leader forwards nothing.
    wait_for(lambda: lab.call(new, "one.document.allocate", "NAME=a", 200)[0], "a write through it")
    wait_for(lambda: listed(lab, new) == listed(lab, leader), "the list of the zone")
    assert [lab.raft(host)["TERM"] for host in lab.hosts] == [term, term]
    assert stored_term(lab, new) == term
    assert lab.frontends.facts(new).oned_enabled
    assert_nothing_left(lab, new)
    for _ in range(2):
        lab.frontends.raft.note_known(new, zone_to_be(lab)[:2])
    assert f"1@{new.address}" in lab.frontends.facts(new).known_servers


def test_a_member_that_starts_slowly_does_not_depose_its_leader(lab, leader, new):
    term = lab.raft(leader)["TERM"]
    start(lab, start_s=SLOW_START_S, term=term)
    assert not lab.frontends.facts(new).has_no_voting_peers
    lab.frontends.service.admit(new, term=term)
    wait_released(lab, new)
    lab.write(leader, "with both again")
    said = [lab.raft(host) for host in lab.hosts]
    assert [(one["STATE"], one["TERM"]) for one in said] == [(LEADER, term), (FOLLOWER, term)]


def test_a_leader_without_a_quorum_is_restarted_alone_with_all_of_its_log(lab, leader, new):
    acknowledged = lab.write(leader, "acknowledged")
    lab.frontends.service.cut_off_leader(new, drain_s=0.0)
    # Never committed, and applied after the restart: it must not list anybody again.
    with pytest.raises(TimeoutError):
        lab.call(leader, "one.zone.addserver", 0, 'SERVER=[NAME="x",ENDPOINT="y"]', timeout_s=1)
    lab.frontends.service.restart_alone(leader, zone_to_be(lab)[0])
    wait_for(lambda: lab.raft(leader)["STATE"] == LEADER, "it to lead again")
    wait_for(lambda: lab.call(leader, "one.document.allocate", "NAME=b", 200)[0], "a write")
    assert lab.call(leader, "one.document.info", acknowledged, False)[0]
    assert listed(lab, leader) == [endpoint(leader)]


def test_a_member_never_goes_back_to_an_earlier_term(lab, new):
    stored = stored_term(lab, new)
    assert stored > 1
    start(lab, term=1)
    lab.frontends.service.admit(new, term=1)
    assert lab.raft(new)["TERM"] == stored


def test_one_that_loses_its_lock_is_stopped(lab, new):
    start(lab)
    lab.sh(new, "systemctl restart mariadb")
    wait_for(lambda: not lab.frontends.facts(new).oned_active, "it to be stopped")
    wait_released(lab, new)
    assert lab.frontends.facts(new).oned_masked
    with pytest.raises(StepFailedError, match="is not ready to be admitted"):
        lab.frontends.service.admit(new, term=1)


def test_one_whose_keeper_was_killed_stays_fenced_until_it_is_stopped(lab, new):
    start(lab)
    lab.sh(new, "kill -KILL $(cat /run/onebaton-waiting/pid)")
    wait_for(lambda: lab.frontends.facts(new).waiting is WaitingState.ABANDONED, "its end")
    assert "onebaton_waiting" in lab.sh(new, "nft list tables")
    lab.frontends.service.stop(new, mask=False, timeout_s=60)
    assert not lab.frontends.facts(new).oned_active
    assert_nothing_left(lab, new)


def test_one_that_is_too_slow_is_stopped(lab, new):
    with pytest.raises(DeadlineError, match="did not start within 1 s"):
        start(lab, start_s=60, timeout_s=1)
    assert not lab.frontends.facts(new).oned_active
    assert_nothing_left(lab, new)


def test_a_start_that_fails_once_is_repeated(lab, new):
    lab.sh(
        new,
        "cd /etc/systemd/system; mkdir -p opennebula.service.d; printf '[Service]\\nExecStartPre=+"
        'sh -c "! mkdir /run/failed-once"\' > opennebula.service.d/once.conf',
    )
    start(lab)
    assert lab.frontends.facts(new).waiting is WaitingState.READY
    assert "failed-once" in lab.sh(new, "ls /run")


@pytest.mark.parametrize("waits", [True, False], ids=["waiting", "plain"])
def test_a_start_that_oned_gave_up_without_ending_is_repeated(lab, new, waits):
    lab.frontends.service.stop(new, mask=False, timeout_s=60)
    lab.sh(new, f"mv /usr/bin/oned /usr/bin/oned.real; cat > /usr/bin/oned <<'SH'\n{GIVES_UP}SH")
    lab.sh(new, "chmod 755 /usr/bin/oned; rm -rf /run/one/gave-up")
    if waits:
        start(lab)
    else:
        lab.frontends.service.start(new, timeout_s=60)
    assert "gave-up" in lab.sh(new, "mv /usr/bin/oned.real /usr/bin/oned; ls /run/one")


def test_one_that_does_not_start_is_ended(lab, new):
    lab.sh(new, "mv /usr/bin/oned /usr/bin/oned.away")
    with pytest.raises(StepFailedError, match="exited during startup"):
        start(lab)
    facts = lab.frontends.facts(new)
    assert (facts.oned_active, facts.oned_enabled) == (False, False)
    assert_nothing_left(lab, new)


def test_without_nftables_nothing_is_started(lab, new):
    lab.sh(new, "mv /usr/sbin/nft /usr/sbin/nft.away")
    with pytest.raises(StepFailedError, match="lacks the tool nft"):
        start(lab)
