"""What a cut-over is refused for, and what it is not refused for."""

from dataclasses import replace

import pytest
from tests.fakes.desired import NEXT_SCHEMA, desired, image, lost, next_release
from tests.fakes.planned.plans import blockers
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.errors import RefusedError
from onebaton.core.model.image import Schema
from onebaton.core.model.losses import NO_LOSSES, AcceptedLosses
from onebaton.upgrade.cutover.rules import duration
from onebaton.upgrade.planner import plan_roll


def reasons(lab: Lab) -> list[str]:
    with pytest.raises(RefusedError) as refusal:
        plan_roll(lab.desired, lab.observe())
    return list(refusal.value.details)


def only_reason(lab: Lab) -> str:
    (reason,) = reasons(lab)
    return reason


def lab_of(*losses, method="auto", accepted=NO_LOSSES, max_outage_s=900.0, **rehearsal) -> Lab:
    goal = next_release(3, "surge", *losses, method=method, **rehearsal)
    return zone(replace(goal, cut=replace(goal.cut, accepted=accepted, max_outage_s=max_outage_s)))


def ids(lab: Lab) -> list[str]:
    return [name for name, _ in blockers(lab)]


def passes(lab: Lab) -> bool:
    return bool(plan_roll(lab.desired, lab.observe()).steps)


def test_a_rehearsed_change_passes():
    assert passes(lab_of())


def test_a_rehearsal_of_another_change():
    ((name, found),) = blockers(lab_of(from_schema="6.8.0"))
    assert name == "rehearsal-of-other-schema"
    assert "to be carried out: 6.10.0 → 7.0.0" in found


def test_a_rehearsal_that_found_nothing_to_migrate():
    assert ids(lab_of(verdict="roll")) == ["nothing-to-migrate"]


def test_a_rehearsal_that_is_too_old():
    assert passes(lab_of(age_s=7 * 86400.0))
    assert blockers(lab_of(age_s=8.4 * 86400)) == [
        ("rehearsal-too-old", "rehearsals/1.json: 8 days ago, the limit is 7 days")
    ]


def test_losses_are_accepted_table_by_table():
    losses = (lost("document_pool", 2099), lost("hook_log", 3))
    found = reasons(lab_of(*losses))
    assert [reason.split(":")[0] for reason in found] == [
        "the migration loses rows of document_pool",
        "the migration loses rows of hook_log",
    ]
    assert "2099 → 0 in the rehearsal" in found[0]
    assert found[0].endswith("--accept-loss document_pool.")
    one = lab_of(*losses, accepted=AcceptedLosses.parse({"document_pool"}))
    assert "hook_log" in only_reason(one)
    assert passes(lab_of(*losses, accepted=AcceptedLosses.parse({"document_pool", "hook_log"})))


def test_the_stand_by_is_asked_for_and_not_proven():
    found = only_reason(lab_of(method="stand-by", ahead_proven=False, doubts=("vm_pool differs",)))
    assert found.startswith(
        "a premigrated copy was not proven equal to a fully migrated one: vm_pool differs."
    )
    assert "`--cut offline`" in found


def test_the_forecast_of_the_chosen_method_counts():
    assert passes(lab_of(max_outage_s=3.0))
    assert "2.6 s with the held stand-by, and 2 s are allowed" in only_reason(
        lab_of(max_outage_s=2.0)
    )
    found = only_reason(lab_of(method="offline", max_outage_s=3.0))
    assert "14.9 s" in found
    assert found.endswith("The held stand-by takes 2.6 s: `--cut stand-by`.")
    found = only_reason(lab_of(ahead_proven=False, max_outage_s=3.0))
    assert found.endswith("Raise rollout.max_outage_s if that downtime is acceptable.")


def test_a_database_that_is_newer_than_the_image_of_the_same_version():
    """The number of the release alone decides nothing."""
    lab = lab_of()
    old = Schema("5.0.0", "5.0.0")
    rebuilt = replace(image("6.10.0", schema=old), digest="sha256:rebuilt")
    lab.desired = replace(lab.desired, image=rebuilt)
    assert blockers(lab)[0] == ("database-newer", "its schema is 6.10.0, the image requires 5.0.0")


def test_an_image_that_is_older_than_the_zone_is_named_once():
    lab = zone(desired(3, of=image("6.4.0", schema=Schema("6.4.0", "6.4.0"))))
    found = [reason.split(":")[0] for reason in reasons(lab)]
    assert found == ["the target image has an older database schema than the zone"]


def test_a_federated_zone():
    lab = lab_of()
    lab.settings = replace(lab.settings, federation_mode="MASTER")
    assert "FEDERATION/MODE is MASTER" in only_reason(lab)


def test_the_ordinary_gates_of_health_count():
    lab = lab_of()
    lab.named("z-a2").oned = False
    lab.named("z-a3").vip = True
    lab.enabled = False
    assert [reason.split(":")[0] for reason in reasons(lab)] == [
        "the zone is disabled",
        "server 1 (z-a2) is unhealthy",
        "more than one machine holds the virtual IP",
    ]


def test_a_server_masked_by_an_operator_is_not_taken_for_a_step_of_ours():
    lab = zone(next_release(2, "one-by-one"), 3)
    lab.named("z-a2").stop_and_mask()
    assert "server 1 (z-a2) is unhealthy" in only_reason(lab)


def test_a_short_election_timeout_is_no_matter_of_a_cut_over():
    lab = lab_of()
    lab.desired = replace(lab.desired, preferred_timeout_ms=5000)
    assert passes(lab)


def test_members_of_several_schemas():
    lab = lab_of()
    lab.named("z-a2").schema = None
    lab.named("z-a3").schema = Schema("6.8.0", "6.8.0")
    found = reasons(lab)
    assert found[0].startswith("the database schema of z-a2 is unknown")
    assert found[1].startswith(
        "the database schema of z-a3 differs from the leader's: 6.8.0, and the zone's is 6.10.0"
    )


def test_servers_of_the_wanted_image_on_the_old_schema():
    lab = zone(next_release(3), version="7.0.2")
    assert any(
        reason.startswith("servers of the target image run in the zone, on another schema")
        for reason in reasons(lab)
    )


def test_the_log_grows_while_copies_are_migrated():
    """125,000 records may pass: enough for a seed, and not for an hour of migration."""
    lab = lab_of(forecast_s=3600.0, max_outage_s=7200.0)
    lab.records_per_second = 100.0
    assert only_reason(lab).startswith(
        "the leader may delete records that the copies still need while they are migrated: "
        "100.0 records/s for 3660 s"
    )
    lab.desired = replace(lab.desired, cut=replace(lab.desired.cut, method="offline"))
    assert passes(lab)


def test_another_cut_over_before_the_last_one_is_final():
    lab = lab_of()
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
    later = Schema("7.2.0", "7.2.0")
    goal = next_release(3, from_schema="7.0.0", to_schema="7.2.0", image_digest="sha256:7.2.0")
    lab.desired = replace(goal, image=image("7.2.0", schema=later))
    assert only_reason(lab) == (
        "the old generation of the last cut-over is still kept: z-a1, z-a2, z-a3.\n"
        "→ Finalize the cut-over (`onebaton finalize`), or undo it (`onebaton rollback`)."
    )


def test_the_same_schema_asks_for_no_rehearsal():
    lab = zone(desired(3, of=image("7.0.5", schema=NEXT_SCHEMA)), version="7.0.2")
    for machine in lab.machines.values():
        machine.schema = NEXT_SCHEMA
    assert passes(lab)


def test_durations_are_shown_in_the_largest_unit_that_fits():
    assert [duration(s) for s in (5, 90, 150, 3 * 3600, 36 * 3600, 86400 * 7)] == [
        "5 seconds",
        "90 seconds",
        "2 minutes",
        "3 hours",
        "36 hours",
        "7 days",
    ]
