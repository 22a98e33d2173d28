"""A single front-end with SQLite and local images becomes a zone of three on the latest release.

Each test starts from the result of the previous one.
"""

import shlex
import signal

import pytest
from tests.e2e.running import running
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.hand_built import build_single
from tests.real.packages import LATEST
from tests.real.zone import Zone

from onebaton.core import shell

#: Lines of a rollout: while it copies, while the stand-by starts, and in the downtime.
KILLED_AT = ("seed acceptance", "start the stand-by", "old servers stopped and masked: ")


@pytest.fixture(scope="module")
def build():
    return build_single


def unfolded(text: str) -> str:
    return " ".join(text.split())


def count_triggers(zone: Zone) -> int:
    count = "SELECT COUNT(*) FROM sqlite_master WHERE type = 'trigger'"
    script = f"{shell.script('machines/node/database/sqlite.sh')}sql -e {shlex.quote(count)}"
    return int(
        zone.estate.sh(zone.estate.addresses(HAND_BUILT)[0], f"bash -c {shlex.quote(script)}")
    )


def test_adopt(zone: Zone, administrator: Administrator):
    estate = zone.estate
    zone.cloud.require_working()
    adopted = unfolded(administrator.adopt().out)
    assert "not taken over" not in adopted
    assert f"points at {estate.own_address}: ONEGATE_ENDPOINT" in adopted
    with administrator.edit() as settings:
        assert settings["zone"]["single_server"] == estate.own_address
        assert settings["zone"]["size"] == 3
        settings["rollout"] = {"track_changes": True}
    administrator.complete_single()
    administrator.onebaton("config", "check")
    administrator.onebaton("bake")


def test_rehearse(zone: Zone, administrator: Administrator):
    with zone.under_writes("rehearsal of a single front-end"):
        rehearsal = administrator.onebaton("rehearse")
    assert " s with an offline" in unfolded(rehearsal.out)
    assert zone.figures[-1].failed_calls == 0, "reading SQLite made oned's calls fail"
    administrator.onebaton("plan", status=CHANGES)


def test_a_virtual_ip_that_is_in_use_is_refused(zone: Zone, administrator: Administrator):
    estate = zone.estate
    estate.sh(estate.hypervisor, f"ip address add {estate.vips[0]}/24 dev eth0")
    refusal = administrator.onebaton("rollout", status=REFUSED)
    estate.sh(estate.hypervisor, f"ip address del {estate.vips[0]}/24 dev eth0")
    assert "another machine has the virtual IP" in unfolded(refusal.err)
    assert (estate.vip_holders(), estate.containers()) == ([], [])


def test_cut_over(zone: Zone, administrator: Administrator):
    estate = zone.estate
    administrator.onebaton("rollout", "--until", "provisioned")
    estate.own_address = ""  # the clients move
    with zone.under_writes(f"single front-end to {LATEST}"):
        administrator.onebaton("rollout")
    # This boots a VM from the copied image, and checks that the others have kept running.
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    assert count_triggers(zone) == 0
    zone.last_on_old_schema = zone.leaderships[0]
    assert zone.last_on_old_schema.last_seen < zone.leaderships[1].first_seen
    for address in estate.addresses("a"):
        setting = estate.sh(address, "grep ^ONEGATE_ENDPOINT /etc/one/oned.conf")
        assert f"//{estate.vips[0]}:5030" in setting
        system = estate.sh(address, ". /etc/os-release; echo $VERSION_ID")
        assert int(system) == administrator.packages.newest_debian


def test_roll_back(zone: Zone, administrator: Administrator):
    zone.roll_back_to_single(administrator)


def test_killed_three_times_it_becomes_a_zone_of_one(zone: Zone, administrator: Administrator):
    administrator.onebaton("abort", "--yes")
    with administrator.edit() as settings:
        settings["zone"]["size"] = 1
        del settings["inventory"]["declared"]["links"]
    zone.estate = zone.estate.resized(1)
    with zone.under_writes("killed three times"):
        for line in KILLED_AT:
            with running(zone.estate.command("rollout", "--verbose")) as command:
                command.wait_for_line(line)
                command.signal(signal.SIGKILL)
                command.finish()
        assert count_triggers(zone) > 0
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    administrator.onebaton("finalize", "--yes")
    assert count_triggers(zone) == 0
