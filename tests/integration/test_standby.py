"""The held stand-by on real machines: 6.10.5 serves, 7.0.2 is held, let go, and thrown away.

The tests go down one road; each begins where the one before it ended.
"""

import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests.e2e.running import PATIENCE_S
from tests.integration.cutover_ports import CutoverPorts
from tests.integration.frontend_lab import PASSWORD, Lab, endpoint, found_zone, front_ends, wait_for

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.facts import PremigrationStage, Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState, Server
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.oned.api import session_of
from onebaton.upgrade.cutover.nodes import auto_restart

pytestmark = pytest.mark.integration

SUBNET = "10.201.32"
VIP_SH = "/var/lib/one/remotes/hooks/raft/vip.sh"
NEW_ID = 1
#: How long an old server waits here before it asks whether the cut-over was given up.
RETURN_S = 4
TIMEOUT_MS = 1000


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    folder = tmp_path_factory.mktemp("standby")
    with front_ends(folder, 2, versions=["6.10.5", "7.0.2"], subnet=SUBNET) as lab:
        yield lab


@pytest.fixture
def old(lab: Lab) -> SshTarget:
    return lab.hosts[0]


@pytest.fixture
def new(lab: Lab) -> SshTarget:
    return lab.hosts[1]


@pytest.fixture
def standby(lab: Lab) -> CutoverPorts:
    return CutoverPorts(
        NewNodes(lab.ssh, DatabaseConfig(), lab.vip.address, 2633, 22),
        session=lambda: session_of("oneadmin", Secret(PASSWORD)),
        accepted=("document_pool",),
    )


def server(host: SshTarget) -> Server:
    return Server(NEW_ID, host.name, endpoint(host))


def configure(lab: Lab, new: SshTarget) -> None:
    lab.frontends.configuration.configure(
        new, server_id=NEW_ID, election_timeout_ms=TIMEOUT_MS, servers=[server(new)]
    )


def hold(standby: CutoverPorts, lab: Lab) -> None:
    old, new = lab.hosts
    standby.hold(
        new,
        server=server(new),
        election_timeout_ms=TIMEOUT_MS,
        outside=[old.address, lab.vip.address],
        timeout_s=60,
    )


def pid(lab: Lab, host: SshTarget) -> str:
    return lab.sh(host, "systemctl show -p MainPID --value opennebula")


def connects(lab: Lab, source: SshTarget, target: SshTarget) -> bool:
    script = f"timeout 2 bash -c 'exec 3<>/dev/tcp/{target.address}/2633' 2>/dev/null"
    return lab.sh(source, f"{script} && echo yes || echo no") == "yes"


def reached(lab: Lab, host: SshTarget) -> bool:
    return not isinstance(lab.frontends.facts_of([host])[host.name], Unknown)


def leads(standby: CutoverPorts, host: SshTarget) -> bool:
    status = standby.held_status(host)
    return status is not None and status.state is RaftState.LEADER


def servers_listed(lab: Lab, host: SshTarget) -> list[str]:
    text = lab.sh(host, "mariadb -N opennebula -e 'SELECT body FROM zone_pool'")
    pool = text.rpartition("<SERVER_POOL>")[2]
    return [part.split("]]>")[0] for part in pool.split("<ENDPOINT><![CDATA[")[1:]]


def test_a_zone_serves_and_a_copy_of_it_is_migrated(lab, standby, old, new):
    for host in lab.hosts:
        lab.frontends.wait_ready(host, timeout_s=60)
    found_zone(lab, old)
    for number in range(5):
        lab.write(old, f"d{number}")
    lab.frontends.secrets.copy_secrets(old, [new])
    lab.frontends.database.seed(old, [new], timeout_s=60)
    configure(lab, new)
    with pytest.raises(RefusedError, match="no migrated copy"):
        hold(standby, lab)
    standby.begin(new, timeout_s=120)
    premigrated = lab.frontends.facts(new).premigrated
    assert premigrated.stage is PremigrationStage.MIGRATED
    assert premigrated.replica == lab.frontends.facts(new).database
    assert standby.held_status(new) is None


def test_a_configuration_that_is_not_the_one_to_be_held_is_refused(lab, standby, new):
    lab.frontends.configuration.configure(new, server_id=7, election_timeout_ms=TIMEOUT_MS)
    with pytest.raises(StepFailedError, match="the stand-by's settings") as caught:
        hold(standby, lab)
    assert "SERVER_ID 7 instead of 1" in caught.value.details
    configure(lab, new)


def test_a_fence_that_leaks_keeps_oned_from_being_started(lab, standby, new):
    # Before the real program in PATH: one that does nothing.
    fake = "/usr/local/sbin/nft"
    lab.sh(new, f"printf '#!/bin/sh\\nexit 0\\n' > {fake}; chmod +x {fake}")
    try:
        with pytest.raises(StepFailedError, match=r"does not hold.*was reached") as caught:
            hold(standby, lab)
    finally:
        lab.sh(new, f"rm {fake}")
    assert not lab.frontends.facts(new).oned_active
    assert "nft list ruleset" in str(caught.value.resolution)


def test_it_is_held(lab, standby, old, new):
    began = time.monotonic()
    hold(standby, lab)
    sys.stdout.write(f"held after {time.monotonic() - began:.1f} s\n")
    facts = lab.frontends.facts(new)
    assert facts.premigrated.stage is PremigrationStage.HELD
    assert facts.oned_active
    assert not facts.oned_enabled
    assert not facts.holds_vip
    assert lab.sh(new, "ls /var/lock/one") == "one.onebaton-held"
    assert lab.sh(new, f"stat -c %a {VIP_SH}") == "644"
    assert servers_listed(lab, new) == [
        endpoint(new), "http://127.0.0.1:1/RPC2", "http://127.0.0.1:2/RPC2"
    ]  # fmt: skip
    status = standby.held_status(new)
    assert status.server_id == NEW_ID


def test_held_once_more_nothing_happens(lab, standby, new):
    before = pid(lab, new)
    hold(standby, lab)
    assert pid(lab, new) == before


def test_the_secrets_are_copied_anew_and_what_the_migrator_made_stays(lab, standby, old, new):
    before = pid(lab, new)
    lab.sh(old, "cp -p /var/lib/one/.one/one_auth /var/lib/one/.one/later_auth")
    lab.sh(new, "echo made > /var/lib/one/.one/oneform_auth")
    lab.frontends.secrets.copy_secrets(old, [new])
    assert lab.sh(new, "cat /var/lib/one/.one/oneform_auth") == "made"
    one_auth = lab.sh(old, "cat /var/lib/one/.one/one_auth")
    assert lab.sh(new, "cat /var/lib/one/.one/later_auth") == one_auth
    hold(standby, lab)
    assert pid(lab, new) == before


@pytest.mark.parametrize(
    "change",
    [
        "echo another > /var/lib/one/.one/one_key",
        "mariadb opennebula -e \"UPDATE system_attributes SET body = REPLACE(body, '</VM_QUOTA>', "
        "'<VM/></VM_QUOTA>') WHERE name = 'DEFAULT_USER_QUOTAS'\"",
    ],
    ids=["key", "default quotas"],
)
def test_what_it_read_at_its_start_has_changed_and_it_is_started_anew(lab, standby, new, change):
    before = pid(lab, new)
    lab.sh(new, change)
    hold(standby, lab)
    after = pid(lab, new)
    assert after != before
    hold(standby, lab)
    assert pid(lab, new) == after


def test_it_becomes_a_candidate_and_never_leads(lab, standby, old, new):
    wait_for(lambda: standby.held_status(new).state is RaftState.CANDIDATE, "a candidate")
    first = standby.held_status(new)
    production = lab.raft(old)["TERM"]
    until = time.monotonic() + 10
    while time.monotonic() < until:
        status = standby.held_status(new)
        assert status.state in (RaftState.CANDIDATE, RaftState.FOLLOWER)
        assert not lab.frontends.facts(new).holds_vip
        time.sleep(0.5)
    assert standby.held_status(new).term > first.term
    assert lab.raft(old)["TERM"] == production
    assert lab.raft(old)["STATE"] == 3


def test_nothing_comes_in_or_goes_out_but_ssh(lab, old, new):
    assert connects(lab, new, old) is False
    assert connects(lab, old, new) is False
    assert connects(lab, old, old) is True
    # The same answer with the fence away, so that it is the fence that was seen.
    lab.sh(
        new, "nft list table inet onebaton_held > /tmp/fence; nft delete table inet onebaton_held"
    )
    try:
        assert connects(lab, new, old) is True
        assert connects(lab, old, new) is True
    finally:
        lab.sh(new, "nft -f /tmp/fence")
    assert connects(lab, old, new) is False


def test_ntp_gets_through_and_other_datagrams_do_not(lab, old, new):
    """A machine may be held for days: without NTP its clock would be set by a step afterwards."""
    echo = (
        "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', {port})); "
        "s.sendto(*s.recvfrom(9))"
    )
    ask = (
        "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(3); "
        f"s.sendto(b'time', ('{old.address}', {{port}})); print(s.recv(9))"
    )
    heard = {}
    for port in (123, 124):
        unit = f"echo-{port}"
        lab.sh(old, f'systemd-run --quiet --unit={unit} python3 -c "{echo.format(port=port)}"')
        wait_for(lambda p=port: lab.sh(old, f"ss -Hlun 'sport = :{p}'") != "", "the echo")
        said = lab.sh(new, f'python3 -c "{ask.format(port=port)}" 2>&1 || true')
        heard[port] = "b'time'" in said
        lab.sh(old, f"systemctl stop {unit}", check=False)
    assert heard == {123: True, 124: False}


def test_it_stays_held_when_the_run_that_holds_it_dies(lab, standby, new):
    before = pid(lab, new)
    # Every connection of ours at once, without a word.
    lab.sh(new, "pkill -KILL -x sshd; systemctl reset-failed ssh; systemctl restart ssh")
    time.sleep(2)
    assert pid(lab, new) == before
    assert lab.sh(new, "nft list table inet onebaton_held") != ""
    wait_for(lambda: reached(lab, new), "the node over ssh")
    assert lab.frontends.facts(new).premigrated.stage is PremigrationStage.HELD


def test_its_database_follows_meanwhile(lab, standby, old, new):
    lab.write(old, "while-held")
    batch = standby.follow(old, new, timeout_s=60)
    assert batch.records > 0
    assert batch.rows.get("zone_pool", 0) == 0 or servers_listed(lab, new)[0] == endpoint(new)
    assert lab.sh(new, "ls /var/lock/one") == "one.onebaton-held"
    assert lab.frontends.facts(new).database == batch.reached


def test_what_it_needs_is_not_taken_away_beneath_it(standby, new):
    with pytest.raises(RefusedError, match="is held on"):
        standby.settle(new)
    with pytest.raises(RefusedError, match="oned runs on"):
        standby.begin(new, timeout_s=60)


def test_one_that_was_started_by_others_is_not_let_go_but_held_anew(lab, standby, new):
    lab.sh(new, "systemctl kill -s KILL opennebula; sleep 1; systemctl reset-failed opennebula")
    # RestartSec is 5 s.
    time.sleep(6)
    assert standby.held_status(new) is None
    with pytest.raises(StepFailedError, match="is not running"):
        standby.promote(new, server=server(new))
    lab.sh(new, "systemctl start opennebula")
    with pytest.raises(StepFailedError, match="was restarted"):
        standby.promote(new, server=server(new))
    assert lab.sh(new, f"stat -c %a {VIP_SH}") == "644"
    assert len(servers_listed(lab, new)) == 3
    hold(standby, lab)
    assert lab.sh(new, "ls /var/lock/one") == "one.onebaton-held"


def test_after_a_restart_of_the_machine_nothing_starts_it(lab, standby, new):
    # Its connections end with it, as when a machine shuts down: no client waits for its answer.
    lab.sh(new, "pkill -KILL -x sshd", check=False)
    lab.podman.run(["restart", "--time", "0", new.name], timeout_s=60)
    wait_for(lambda: reached(lab, new), "the machine over ssh")
    lab.frontends.wait_ready(new, timeout_s=60)
    facts = lab.frontends.facts(new)
    assert not facts.oned_active
    assert not facts.oned_enabled
    assert facts.premigrated.stage is PremigrationStage.HELD
    assert lab.sh(new, "nft list tables") == ""
    # Not by hand either: there is no fence.
    lab.sh(new, "systemctl start opennebula", check=False)
    assert not lab.frontends.facts(new).oned_active
    assert standby.held_status(new) is None
    hold(standby, lab)
    assert not lab.frontends.facts(new).oned_enabled


def test_a_heartbeat_is_refused_in_an_old_term_and_heard_in_a_new_one(standby, new):
    wait_for(lambda: standby.held_status(new).state is RaftState.CANDIDATE, "a candidate")
    with pytest.raises(OnebatonError):
        standby.heartbeat(new, 0)
    # A candidate raises its term all the time.
    standby.heartbeat(new, standby.held_status(new).term + 100)
    assert standby.held_status(new).state is RaftState.FOLLOWER


def arm_auto_restart(
    standby: CutoverPorts, old: SshTarget, new: SshTarget, *, after_s: float = RETURN_S
) -> None:
    """What is prepared before a cut-over stops the old server."""
    host_keys = standby.open_decision(new)
    # Of a machine that was just restarted the other one may know the old hardware address.
    wait_for(
        lambda: standby.arm_auto_restart(old, new, host_keys=host_keys, after_s=after_s),
        "the old server to reach the new one",
    )


def has_to_ask(lab: Lab, old: SshTarget) -> bool:
    return lab.sh(old, "pgrep -f /var/lib/onebaton/return", check=False) != ""


def test_an_old_server_is_prepared_anew_while_it_still_is(lab, standby, old, new):
    """What was given up here for taking too long goes on there for a while."""
    host_keys = standby.open_decision(new)

    def prepare(after_s: float) -> bool:
        return standby.arm_auto_restart(old, new, host_keys=host_keys, after_s=after_s)

    for _ in range(2):
        with ThreadPoolExecutor(5) as pool:
            assert len(list(pool.map(prepare, [0] * 5))) == 5
    assert prepare(600)
    assert has_to_ask(lab, old)
    standby.cancel_auto_restart(old)
    assert not has_to_ask(lab, old)


def test_an_old_server_starts_again_where_the_new_one_was_not_released(lab, standby, old, new):
    arm_auto_restart(standby, old, new)
    lab.frontends.service.freeze(old, [], drain_s=0.05)
    wait_for(lambda: lab.frontends.facts(old).oned_active, "the old server")
    assert standby.is_abandoned(new)
    with pytest.raises(RefusedError, match="was aborted"):
        standby.promote(new, server=server(new))
    assert len(servers_listed(lab, new)) == 3
    wait_for(lambda: lab.frontends.facts(old).holds_vip, "the old zone")


def test_an_old_server_waits_only_while_it_hears_from_the_run(lab, standby, old, new, monkeypatch):
    monkeypatch.setattr(auto_restart, "SILENT_S", RETURN_S)
    monkeypatch.setattr(auto_restart, "ALIVE_EVERY_S", 0.2)
    with standby.postponing([old]):
        arm_auto_restart(standby, old, new, after_s=900)
        lab.frontends.service.freeze(old, [], drain_s=0.05)
        time.sleep(2 * RETURN_S)
        assert not standby.is_abandoned(new)
    wait_for(lambda: standby.is_abandoned(new), "the decision")
    wait_for(lambda: lab.frontends.facts(old).holds_vip, "the old zone")


def test_an_old_server_that_cannot_ask_the_new_one_stays_down(lab, standby, old, new):
    arm_auto_restart(standby, old, new)
    lab.sh(
        new, "systemctl stop ssh.socket ssh; sleep 1; (sleep 12; systemctl start ssh) >&- 2>&- &"
    )
    lab.frontends.service.freeze(old, [], drain_s=0.05)
    time.sleep(RETURN_S + 3)
    assert not lab.frontends.facts(old).oned_active
    wait_for(lambda: lab.frontends.facts(old).oned_active, "the old server")
    wait_for(lambda: lab.frontends.facts(old).holds_vip, "the old zone")


def test_let_go_it_leads_at_once(lab, standby, old, new):
    standby.follow(old, new, timeout_s=60)
    arm_auto_restart(standby, old, new, after_s=600)
    lab.write(SshTarget("vip", lab.vip.address), "the last one before")
    # The vendor's unit starts it together with oned.
    lab.sh(new, "systemd-run --unit opennebula-hem sleep infinity")
    lab.frontends.facts_of([old, new])
    standby.pause_election(new, server=server(new))
    began = time.monotonic()
    lab.frontends.service.freeze(old, [], drain_s=0.05)
    frozen = time.monotonic()
    # In a cut these two are done at the same time: the migrator must find no lock.
    standby.unfence(new, server=server(new))
    assert standby.follow(old, new, timeout_s=60).migrator_s > 0
    followed = time.monotonic()
    wait_for(lambda: standby.held_status(new).state is RaftState.CANDIDATE, "a candidate")
    standby.heartbeat(new, standby.held_status(new).term + 1)
    beaten = time.monotonic()
    standby.promote(new, server=server(new))
    released = time.monotonic()
    while not leads(standby, new):
        assert time.monotonic() - released < PATIENCE_S
        status = standby.held_status(new)
        if status.state is RaftState.CANDIDATE:
            standby.heartbeat(new, status.term + 1)
    leading = time.monotonic()
    wait_for(lambda: lab.frontends.facts(new).holds_vip, "the virtual IP")
    number = lab.write(SshTarget("vip", lab.vip.address), "after")
    written = time.monotonic()
    sys.stdout.write(
        f"freeze {frozen - began:.2f} s, last batch {followed - frozen:.2f} s, release "
        f"{released - beaten:.2f} s, leads {leading - beaten:.2f} s after the heartbeat, "
        f"a write {written - beaten:.2f} s after it\n"
    )
    assert number > 0
    facts = lab.frontends.facts(new)
    assert facts.premigrated.stage is PremigrationStage.RELEASED
    assert facts.oned_enabled
    assert facts.known_servers == {server(new).known_as}
    # The hook manager has to get the new leader's first events.
    assert lab.sh(new, "systemctl is-active opennebula-hem", check=False) == "active"
    assert servers_listed(lab, new) == [endpoint(new)]
    assert lab.sh(new, f"stat -c %a {VIP_SH}") == "755"
    assert (
        lab.sh(new, "test -e /var/lock/one/one && ls /var/lock/one | grep held", check=False) == ""
    )
    assert lab.sh(new, "nft list tables") == ""
    assert lab.sh(new, "systemctl show -p Restart --value opennebula") == "on-failure"
    # The old server is impatient, asks, and stays as it is.
    lab.sh(old, "pkill -x sleep")
    wait_for(lambda: not has_to_ask(lab, old), "the old server to have asked")
    assert (lab.frontends.facts(old).oned_active, lab.frontends.facts(old).oned_masked) == (
        False,
        True,
    )


def test_let_go_once_more_nothing_changes_and_it_is_not_held_again(lab, standby, new):
    before = pid(lab, new)
    standby.promote(new, server=server(new))
    assert leads(standby, new)
    with pytest.raises(RefusedError, match="was already released"):
        hold(standby, lab)
    standby.settle(new)
    standby.settle(new)
    assert pid(lab, new) == before
    assert lab.frontends.facts(new).premigrated is None
    assert lab.sh(new, "ls /var/lib/onebaton | grep held", check=False) == ""
    assert lab.write(new, "settled") > 0


def test_thrown_away_nothing_of_it_is_left(lab, standby, new):
    standby.discard(new)
    facts = lab.frontends.facts(new)
    assert not facts.oned_active
    assert facts.oned_masked
    assert not facts.holds_vip
    assert facts.database is None
    assert facts.premigrated is None
    standby.discard(new)


def test_thrown_away_while_held_nothing_of_it_is_left(lab, standby, old, new):
    lab.frontends.database.seed(old, [new], timeout_s=60)
    lab.frontends.configuration.configure(new, server_id=NEW_ID, election_timeout_ms=TIMEOUT_MS)
    standby.begin(new, timeout_s=120)
    hold(standby, lab)
    standby.discard(new)
    facts = lab.frontends.facts(new)
    assert not facts.oned_active
    assert facts.oned_masked
    assert facts.database is None
    assert lab.sh(new, "nft list tables") == ""
    assert lab.sh(new, f"stat -c %a {VIP_SH}") == "755"
    assert lab.sh(new, "ls /var/lib/onebaton | grep -e held -e ahead", check=False) == ""
    assert lab.sh(new, "ls /etc/systemd/system/opennebula.service.d", check=False) == ""
    assert lab.sh(new, "mariadb -N -e 'SHOW DATABASES' | grep opennebula", check=False) == ""
    assert lab.sh(new, "ls /var/lock/one | grep one", check=False) == ""


def test_a_machine_that_is_not_reached_is_said_to_be_unknown(standby, old):
    gone = SshTarget("gone", old.address.rsplit(".", 1)[0] + ".99")
    with pytest.raises(UnavailableError, match="gone"):
        standby.held_status(gone)
