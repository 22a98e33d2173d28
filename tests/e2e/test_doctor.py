"""The doctor on a living zone: nothing found, then a machine that is broken in many ways."""

import contextlib
import json
from dataclasses import dataclass

import pytest
from tests.e2e.lab import Lab
from tests.e2e.running import run

pytestmark = pytest.mark.e2e

#: Shorter than the default: most of what is broken here is not about time.
QUICK = ("--window", "0.5")


@dataclass(frozen=True)
class Trouble:
    """Something wrong with one follower's machine.

    :param check: the check that has to find it, with its verdict.
    :param told: what the finding has to name.
    """

    check: str
    verdict: str
    told: str
    break_it: str
    heal: str


TROUBLES = (
    Trouble(
        "hook-rights",
        "blocker",
        "sudo -n",
        "mkdir /root/away && mv /etc/sudoers.d/opennebula* /root/away/",
        "mv /root/away/* /etc/sudoers.d/ && rmdir /root/away",
    ),
    Trouble(
        "monitor-address",
        "warning",
        "MONITOR_ADDRESS is auto",
        "cp -p /etc/one/monitord.conf /root/ && "
        'sed -i \'s/\\(MONITOR_ADDRESS *= *\\)"[^"]*"/\\1"auto"/\' /etc/one/monitord.conf',
        "mv /root/monitord.conf /etc/one/",
    ),
    Trouble(
        "hooks",
        "blocker",
        "raft/vip.sh",
        "chmod a-x /var/lib/one/remotes/hooks/raft/vip.sh",
        "chmod a+x /var/lib/one/remotes/hooks/raft/vip.sh",
    ),
    Trouble(
        "vip",
        "blocker",
        "more than one machine",
        "ip address add {vip}/32 dev lo",
        "ip address del {vip}/32 dev lo",
    ),
    Trouble(
        "config-drift",
        "warning",
        "API_LIST_ORDER",
        "cp -p /etc/one/oned.conf /root/ && echo 'API_LIST_ORDER = \"ASC\"' >> /etc/one/oned.conf",
        "mv /root/oned.conf /etc/one/",
    ),
    Trouble(
        "leftovers",
        "warning",
        "disabled",
        "systemctl disable --quiet opennebula",
        "systemctl enable --quiet opennebula",
    ),
    Trouble(
        "secrets",
        "blocker",
        "differ",
        "touch /var/lib/one/.one/another_auth",
        "rm /var/lib/one/.one/another_auth",
    ),
)


def ask(zone: Lab, *words: str, status: int) -> list[dict]:
    """What the doctor finds that is not ok."""
    shown = json.loads(zone.onebaton("doctor", "--json", *words, status=status, capture=True))
    assert shown["blocked"] is (status != 0)
    return [row for row in shown["rows"] if row["verdict"] != "ok"]


def test_a_healthy_zone_has_nothing_in_the_way(zone: Lab):
    before = (zone.containers(), {a: zone.raft(a) for a in zone.addresses("a")})
    outcome = run(zone.command("doctor"))
    outcome.show("doctor")
    assert outcome.status == 0, outcome.out
    assert "nothing blocks a rollout" in outcome.out
    assert "blocker" not in outcome.out
    assert "unknown" not in outcome.out
    # It only looked: nobody wrote a record, nobody was elected.
    assert (zone.containers(), {a: zone.raft(a) for a in zone.addresses("a")}) == before


@pytest.mark.parametrize("verdict", ["warning", "blocker"])
def test_trouble_is_found_and_healed(zone: Lab, verdict: str):
    """Everything of one verdict is broken at once; warnings alone are in no rollout's way."""
    leader = zone.leader()
    follower = next(address for address in zone.addresses("a") if address != leader)
    name = f"{zone.name}-a{zone.addresses('a').index(follower) + 1}"
    vip = f"{zone.net}.100"
    troubles = [trouble for trouble in TROUBLES if trouble.verdict == verdict]
    with contextlib.ExitStack() as healing:
        for trouble in troubles:
            zone.sh(follower, trouble.break_it.format(vip=vip))
            healing.callback(zone.sh, follower, trouble.heal.format(vip=vip))
        found = ask(zone, *QUICK, status=4 if verdict == "blocker" else 0)

    assert {row["check"] for row in found} >= {trouble.check for trouble in troubles}
    told = {trouble.check: trouble.told for trouble in troubles}
    for row in found:
        if row["check"] in told:
            assert row["verdict"] == verdict
            assert told[row["check"]] in f"{row['what']}: {row['evidence']}"
            assert name in f"{row['what']}: {row['evidence']}"
            assert row["why"]
            assert row["way_out"]
    if verdict == "blocker":
        # Somebody may have been told that the address is the follower's.
        zone.sh(leader, f"arping -q -c 1 -U -I eth0 {vip}")


def test_a_machine_that_cannot_be_looked_into_blocks(zone: Lab):
    leader = zone.leader()
    follower = next(address for address in zone.addresses("a") if address != leader)
    keys = "/root/.ssh/authorized_keys"
    zone.sh(follower, f"mv {keys} {keys}.away")
    try:
        found = ask(zone, *QUICK, status=4)
    finally:
        zone.sh(follower, f"mv {keys}.away {keys}")
    told = {row["check"]: row for row in found if row["verdict"] == "unknown"}
    assert {"hooks", "hook-rights", "disk", "vip", "machines"} <= set(told)
    assert all(told[check]["blocks"] for check in ("hooks", "hook-rights", "disk", "vip"))
    assert not told["monitor-address"]["blocks"]


def test_nothing_is_found_once_all_is_healed(zone: Lab):
    left = {row["check"] for row in ask(zone, *QUICK, status=0)}
    assert left & {trouble.check for trouble in TROUBLES} == set()
