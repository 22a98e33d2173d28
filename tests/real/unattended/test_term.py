"""A follower's MariaDB dies, and the leader takes its answer for term −1.

If the third server stands for election first, it takes that term too. The two must not elect a
leader in one of the terms that follow it: 0, 1 and so on.
"""

import time

import pytest
from tests.e2e.renames import Renames
from tests.e2e.running import wait_until
from tests.e2e.unattended import list_unsound, require_survival, wait_for_none
from tests.faults.outages import kill
from tests.real.packages import FIRST
from tests.real.unattended.site import UnattendedLab, unattended_zone

from onebaton.model.secret import Secret
from onebaton.supervisor.model import NO_TERM
from onebaton.zone.api import OneZone

OLD_ZONES_TERM = 100
#: The third server misses the heartbeats for so long, and so stands that much earlier.
EARLIER_S = 2.0
#: A dropped heartbeat would arrive later. The supervisors' calls pass.
REFUSE = """nft 'table inet refusal {{ chain input {{ type filter hook input priority -50;
    ip saddr {leader} tcp dport 2633 tcp sport >= 1024 reject with tcp reset; }}; }}'"""


def depose_leader(lab: UnattendedLab) -> None:
    leader = lab.leader()
    term = lab.raft(leader)["TERM"]
    crashing, third = (address for address in lab.running() if address != leader)
    lab.sh(third, REFUSE.format(leader=leader))
    time.sleep(EARLIER_S)
    kill("mariadb", lab, crashing, 0)
    wait_until("term −1", lambda: lab.raft(leader)["TERM"] == NO_TERM, timeout_s=3)
    lab.sh(third, "nft delete table inet refusal")
    wait_until("the third server's candidacy", lambda: lab.raft(third)["TERM"] != term)
    assert lab.raft(leader)["TERM"] == NO_TERM, "the deposed leader stood first"


@pytest.mark.usefixtures("packages")
def test_the_terms_never_begin_again():
    with unattended_zone(FIRST, "test_term") as lab:
        OneZone(Secret(lab.session)).heartbeat(lab.endpoint(lab.leader()), OLD_ZONES_TERM)
        wait_for_none(lambda: list_unsound(lab, lab.running()))
        renames = Renames(lab, rows=800)
        for _ in range(3):
            before = lab.raft(lab.leader())["TERM"]
            require_survival(lab, renames, lambda: depose_leader(lab), within_s=60)
            assert before < lab.raft(lab.leader())["TERM"] < NO_TERM
