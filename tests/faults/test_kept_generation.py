"""Faults after a cut-over: ``rollback`` and ``finalize`` refuse, or go on without a machine.

One zone, whose tests build on each other: it is cut over, taken back, cut over again, and made
final.
"""

import signal
from collections.abc import Iterator

import pytest
from tests.e2e.clients import unit
from tests.e2e.conftest import wait_whole
from tests.e2e.running import Outcome, run
from tests.faults.cutting import BROKEN, FROZEN, NEXT, OLD, fails_after, rehearsed_zone, writes
from tests.faults.faults import (
    changed,
    migrator_trap,
    remove_machine,
    revive,
    server_does_not_start,
    ssh_black_holed,
    stop_and_mask,
    vip_added,
)
from tests.faults.trial import FAILED, OK, REFUSED, Trial, told

pytestmark = [pytest.mark.faults]

UNMASKED = ("systemctl unmask opennebula", "systemctl mask opennebula")


@pytest.fixture(scope="module")
def kept() -> Iterator[Trial]:
    with rehearsed_zone("faults-kept", "flk", "10.201.18") as zone:
        yield zone


def sql(*statements: str) -> tuple[str, ...]:
    return tuple(f'mariadb opennebula -e "{statement}"' for statement in statements)


def confirmed(zone: Trial, command: str) -> Outcome:
    return run(zone.lab.command(command, "--yes"))


def require_refused(zone: Trial, command: str, *texts: str) -> None:
    told(confirmed(zone, command), REFUSED, *texts)
    assert zone.lab.call(zone.lab.endpoint(zone.new(1)), "one.system.version") == NEXT


def test_a_follower_whose_last_batch_fails_is_seeded_from_the_new_leader(kept: Trial):
    lab = kept.lab
    lab.onebaton("rollout", "--until", "held")
    with writes(lab) as seen, migrator_trap(lab, kept.new(2), BROKEN) as arm:
        outcome = fails_after(kept, FROZEN, arm)
    assert outcome.status == OK, outcome.err
    assert f"the copy on {kept.node(2)} is unusable" in outcome.err
    wait_whole(lab, "b")
    assert lab.problems(seen.traffic, generation="b", version=NEXT, kept="a") == []


@pytest.mark.parametrize(
    ("change", "text"),
    [
        pytest.param(UNMASKED, "is not masked", id="unmasked"),
        pytest.param(
            sql("RENAME TABLE logdb TO aside", "RENAME TABLE aside TO logdb"),
            "has no database",
            id="no database",
        ),
        pytest.param(
            sql(
                "INSERT INTO db_versioning (oid, version) VALUES (99, '9.0.0')",
                "DELETE FROM db_versioning WHERE oid = 99",
            ),
            "has another schema",
            id="migrated",
        ),
        pytest.param(
            sql(
                "UPDATE logdb SET applied = 0 WHERE log_index >= 5",
                "UPDATE logdb SET applied = 1 WHERE timestamp > 0",
            ),
            "lacks records that it had",
            id="records lost",
        ),
        pytest.param(
            ("systemctl stop mariadb", "systemctl start mariadb"),
            "cannot be restored",
            id="MariaDB stopped",
        ),
    ],
)
def test_no_rollback_to_an_old_leader_that_was_changed(kept: Trial, change, text):
    with changed(kept.lab, kept.old(1), *change):
        require_refused(kept, "rollback", text)


def test_no_rollback_while_the_new_leader_cannot_be_stopped(kept: Trial):
    with ssh_black_holed(kept.lab, kept.new(1)):
        command = kept.lab.command("rollback", "--yes", "--discard-writes")
        told(run(command), REFUSED, "cannot be reached and may serve the new zone")
    wait_whole(kept.lab, "b")


def test_nothing_is_made_final_while_either_generation_has_a_fault(kept: Trial):
    lab = kept.lab
    with changed(lab, kept.old(2), *UNMASKED):
        require_refused(kept, "finalize", "is not confirmed as stopped and masked")
    with vip_added(lab, kept.new(2)):
        require_refused(kept, "finalize", "not on the leader's machine alone")
    stop_and_mask(lab, kept.new(3))
    require_refused(kept, "finalize", f"({kept.node(3)}) is unhealthy")
    revive(lab, kept.new(3))
    wait_whole(lab, "b")


def test_a_rollback_that_fails_goes_on_with_a_majority(kept: Trial):
    """Without a majority of the old servers, the new ones are not stopped."""
    lab = kept.lab
    with server_does_not_start(lab, kept.old(3)):
        with server_does_not_start(lab, kept.old(2)):
            told(confirmed(kept, "rollback"), FAILED, "exited during startup")
        wait_whole(lab, "b")
        outcome = confirmed(kept, "rollback")
    assert outcome.status == OK, outcome.err
    assert f"{lab.name}-a3 could not be started" in outcome.err
    assert lab.call(lab.vip, "one.system.version") == OLD
    assert [unit(lab, address) for address in lab.addresses("b")] == [["inactive", "masked"]] * 3
    lab.sh(kept.old(3), "systemctl reset-failed")
    revive(lab, kept.old(3))
    wait_whole(lab, "a")


def test_the_only_server_of_the_new_zone_is_started_again(kept: Trial):
    lab = kept.lab
    with kept.command("rollout") as command:
        assert command.reached("done", "cut-over:")
        command.signal(signal.SIGKILL)
    written = lab.call(lab.vip, "one.template.allocate", 'NAME="after the cut"')
    lab.sh(kept.new(1), "systemctl stop opennebula")
    outcome = run(lab.command("rollout"))
    assert outcome.status == OK, outcome.err
    assert "restore the quorum" in outcome.err
    wait_whole(lab, "b")
    for endpoint in lab.servers().values():
        assert "after the cut" in lab.call(endpoint, "one.template.info", written)


def test_it_is_made_final_although_an_old_machine_is_gone(kept: Trial):
    lab = kept.lab
    remove_machine(lab, kept.old(2))
    require_refused(kept, "rollback", "its machine is vanished")
    outcome = confirmed(kept, "finalize")
    assert outcome.status == OK, outcome.err
    assert lab.containers() == [kept.node(number) for number in (1, 2, 3)]
    wait_whole(lab)
