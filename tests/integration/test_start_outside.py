"""A server that runs before its zone lists it, on real machines: harmless, then level at once.

The tests go down one road; each begins where the one before it ended.
"""

import sys
import time
from collections.abc import Iterator

import pytest
from tests.integration.frontend_lab import Lab, endpoint, found_zone, front_ends, wait_for

from onebaton.errors import StepFailedError
from onebaton.model import Host, Server

pytestmark = pytest.mark.integration

FOLLOWER, CANDIDATE = 2, 1
TIMEOUT_MS = 1000
#: Of the real one: so long it waits for a leader before it stands for election.
WARM_UP_S = 15


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("outside"), 2, subnet="10.201.36") as lab:
        lab.sh(lab.hosts[1], f"sed -i 's/^WARMUP_S=.*/WARMUP_S={WARM_UP_S}/' /etc/one/standin.conf")
        yield lab


@pytest.fixture
def leader(lab: Lab) -> Host:
    return lab.hosts[0]


@pytest.fixture
def new(lab: Lab) -> Host:
    return lab.hosts[1]


def zone_to_be(lab: Lab) -> list[Server]:
    """The leader, the new one, and a third that does not exist yet."""
    servers = [Server(i, host.name, endpoint(host)) for i, host in enumerate(lab.hosts)]
    return [*servers, Server(3, "third", "http://10.201.36.13:2633/RPC2")]


def start(lab: Lab, new: Host, *, timeout_s: float = 60) -> None:
    servers = zone_to_be(lab)
    lab.frontends.configure(new, server_id=1, election_timeout_ms=TIMEOUT_MS, servers=servers)
    lab.frontends.start_outside(new, server=servers[1], servers=servers, timeout_s=timeout_s)


def listed(lab: Lab, host: Host) -> list[str]:
    text = lab.sh(host, "mariadb -N opennebula -e 'SELECT body FROM zone_pool'")
    pool = text.rpartition("<SERVER_POOL>")[2]
    return [part.split("]]>")[0] for part in pool.split("<ENDPOINT><![CDATA[")[1:]]


def test_it_runs_knowing_the_zone_as_it_will_be_and_can_ask_nobody(lab, leader, new):
    found_zone(lab, leader)
    lab.frontends.copy_secrets(leader, [new])
    lab.frontends.seed(leader, [new], timeout_s=60)
    start(lab, new)
    facts = lab.frontends.facts(new)
    assert (facts.oned_active, facts.oned_enabled, facts.oned_masked) == (True, True, False)
    assert facts.known_servers == {server.known_as for server in zone_to_be(lab)}
    assert 0 < facts.oned_age_s < WARM_UP_S
    raft = lab.raft(new)
    assert (raft["STATE"], raft["TERM"], raft["SERVER_ID"]) == (FOLLOWER, 0, 1)
    assert listed(lab, new) == [
        endpoint(new), "http://127.0.0.1:1/RPC2", "http://127.0.0.1:2/RPC2"
    ]  # fmt: skip
    assert "onebaton" not in lab.sh(new, "nft list tables")


def test_left_alone_it_disturbs_nobody_also_after_a_restart_of_its_machine(lab, leader, new):
    before = lab.raft(leader)
    wait_for(lambda: lab.raft(new)["STATE"] == CANDIDATE, "it to stand for election")
    lab.podman.run(["restart", "--time", "0", new.name], timeout_s=60)
    lab.frontends.wait_ready(new, timeout_s=60)
    wait_for(lambda: lab.raft(new)["TERM"] > 3, "it to stand for election again and again")
    after = lab.raft(leader)
    assert (after["STATE"], after["TERM"]) == (before["STATE"], before["TERM"])
    assert listed(lab, leader) == [endpoint(leader)]


def test_started_anew_and_listed_it_is_level_at_once_and_knows_the_zone(lab, leader, new):
    for number in range(20):
        lab.write(leader, f"before-{number}")
    start(lab, new)
    lab.write(leader, "while it started")
    assert lab.raft(new)["TERM"] == 0
    assert lab.frontends.ship_log(leader, new, beneath=True) > 20
    assert endpoint(leader) not in listed(lab, new)
    server = f'SERVER=[NAME="{new.name}",ENDPOINT="{endpoint(new)}"]'
    began = time.monotonic()
    assert lab.call(leader, "one.zone.addserver", 0, server)[0]
    wait_for(lambda: lab.raft(new)["TERM"] == lab.raft(leader)["TERM"], "it to hear its leader")
    # The record that lists it comes with the next one.
    assert lab.raft(new)["LOG_INDEX"] + 1 == lab.raft(leader)["LOG_INDEX"]
    sys.stdout.write(f"level {time.monotonic() - began:.2f} s after it was listed\n")
    # A follower that does not know its leader forwards nothing.
    wait_for(lambda: lab.write(new, "through the new one") > 0, "a write through it")
    wait_for(lambda: listed(lab, new) == listed(lab, leader), "the list of the zone")
    assert endpoint(new) in listed(lab, new)


def test_one_that_does_not_start_is_ended(lab, new):
    lab.sh(new, "systemctl kill -s KILL opennebula; mv /usr/bin/oned /usr/bin/oned.away")
    with pytest.raises(StepFailedError, match="ended instead of starting"):
        start(lab, new)
    facts = lab.frontends.facts(new)
    assert (facts.oned_active, facts.oned_enabled) == (False, False)
    assert "onebaton" not in lab.sh(new, "nft list tables")
