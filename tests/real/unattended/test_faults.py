"""The model's seeded faults in a zone on podman hosts, under writes, while onebaton does not run.

``FAULTS`` is their least number, ``SEED`` the seed, ``SERVERS`` the zone's size, and ``RELEASE``
that of OpenNebula.
"""

import os
import random

import pytest
from tests.faults.faults import LeadersSeen
from tests.raft.faults import deal
from tests.real.packages import LATEST
from tests.real.unattended.rounds import Rounds
from tests.real.unattended.site import unattended_zone

pytestmark = pytest.mark.timeout(7200)

FAULTS, SEED = int(os.environ.get("FAULTS", "80")), int(os.environ.get("SEED", "1"))
RELEASE, SERVERS = os.environ.get("RELEASE", LATEST), int(os.environ.get("SERVERS", "3"))


@pytest.mark.usefixtures("packages")
def test_the_zone_comes_back_with_every_write():
    dice, caused = random.Random(SEED), 0  # noqa: S311 - dice that can be thrown again
    logs = f"test_faults-{RELEASE}-{SERVERS}"
    with unattended_zone(RELEASE, logs, SERVERS) as lab:
        rounds = Rounds(lab, logs)
        with LeadersSeen(lab) as leaders:
            while caused < FAULTS:
                faults = deal(dice, SERVERS)
                rounds.survive_as_modelled(
                    [one._replace(at_s=one.at_s - faults[0].at_s) for one in faults]
                )
                caused += len(faults)
        assert leaders.rivals == {}
        rounds.finish()
