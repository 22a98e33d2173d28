"""Each gate alone, all of them at once, and what they let pass in the middle of a roll."""

from dataclasses import replace
from unittest.mock import ANY

import pytest
from tests.fakes.desired import ELSEWHERE, NEXT_SCHEMA, SLOTS, desired, image
from tests.fakes.planned.machine import Machine
from tests.fakes.planned.plans import blockers, refused_for
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.model.image import UNKNOWN_SCHEMA, Schema
from onebaton.core.model.node import NodeState
from onebaton.core.model.zone import Server
from onebaton.core.series.versions import version_key
from onebaton.upgrade.planner import plan_roll


def only_reason(lab: Lab, cause: str) -> str:
    """The text of the one finding that refuses the roll, which has this id."""
    (found,) = refused_for(plan_roll, lab.desired, lab.observe())
    assert found.id == cause
    return str(found)


def advance(lab: Lab, until: str) -> Lab:
    """Carry the plan out up to, and without, the action of this id."""
    while (plan := plan_roll(lab.desired, lab.observe()).steps)[0].id != until:
        lab.do(plan[0])
    return lab


def settings(lab: Lab, **changes: object) -> Lab:
    lab.settings = replace(lab.settings, **changes)
    return lab


def test_a_healthy_zone_passes():
    lab = zone(desired(3))
    assert plan_roll(lab.desired, lab.observe()).steps


def test_no_leader():
    lab = zone(desired(3))
    lab.leader = None
    assert blockers(lab)[0] == ("no-leader", "z-a1 candidate, z-a2 candidate, z-a3 candidate")


def test_no_leader_because_two_of_three_are_down():
    lab = zone(desired(3))
    lab.leader = None
    lab.named("z-a1").oned = lab.named("z-a2").oned = False
    no_leader, first, second = refused_for(plan_roll, lab.desired, lab.observe())[:3]
    assert no_leader.id == "no-leader"
    assert no_leader.evidence.startswith("z-a1 does not answer")
    for found, server in ((first, "server 0 (z-a1)"), (second, "server 1 (z-a2)")):
        assert (found.id, found.evidence) == ("server-unhealthy", "does not answer")
        assert server in found.what


def test_two_leaders():
    lab = zone(desired(3))
    world = lab.observe()
    raft = replace(world.members[1].raft, state=world.members[0].raft.state)
    split = replace(world.members[1], raft=raft)
    world = replace(world, members=(world.members[0], split, world.members[2]))
    assert blockers(lab, world)[0] == ("several-leaders", "z-a1, z-a2")


def test_a_disabled_zone():
    lab = zone(desired(3))
    lab.enabled = False
    assert blockers(lab) == [("zone-disabled", ANY)]


@pytest.mark.parametrize("mode", ["MASTER", "SLAVE"])
def test_a_federated_zone(mode):
    lab = settings(zone(desired(3)), federation_mode=mode)
    assert blockers(lab) == [("federated", f"FEDERATION/MODE is {mode}, ZONE_ID 0")]


def test_a_follower_that_is_down():
    lab = zone(desired(3))
    lab.named("z-a2").oned = False
    assert "server 1 (z-a2) is unhealthy: does not answer." in only_reason(lab, "server-unhealthy")


def test_a_follower_that_lags():
    lab = zone(desired(3))
    lab.named("z-a3").index -= 51
    assert "server 2 (z-a3) is 51 records behind, 50 are allowed" in only_reason(
        lab, "server-unhealthy"
    )
    lab.named("z-a3").index += 1
    assert plan_roll(lab.desired, lab.observe()).steps


def test_an_unknown_member_is_unhealthy():
    """Its API hangs, its machine does not answer: down or not, it does not count."""
    lab = zone(desired(3))
    lab.named("z-a2").oned, lab.named("z-a2").ssh = False, False
    assert "server 1 (z-a2)" in only_reason(lab, "server-unhealthy")


def test_an_old_member_that_was_masked_too_early():
    """Stopped and masked is what our retirement leaves, but nothing has joined yet."""
    lab = zone(desired(3))
    lab.named("z-a2").oned, lab.named("z-a2").masked = False, True
    assert "server 1 (z-a2)" in only_reason(lab, "server-unhealthy")


def test_an_old_follower_that_is_down_in_the_middle_of_a_roll():
    """It is down and not masked: that was not us."""
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    lab.named("z-a3").oned = False
    assert "server 2 (z-a3)" in only_reason(lab, "server-unhealthy")


def test_what_a_retirement_leaves_behind_passes():
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    lab.named("z-a2").oned, lab.named("z-a2").masked = False, True
    assert plan_roll(lab.desired, lab.observe()).steps[0].id == "retire:1:z-a2"


def test_a_follower_that_skipped_a_record_is_repaired_first():
    lab = zone(desired(3))
    lab.named("z-a2").passed_over = 7
    message = only_reason(lab, "diverged")
    assert "record 7 of its logdb" in message
    assert "`onebaton recover`" in message


def test_a_leader_that_passed_over_a_record_does_not_lead_on():
    lab = advance(zone(desired(3)), "join:z-b2")
    lab.named("z-a1").passed_over = 7
    assert "`onebaton recover`" in only_reason(lab, "diverged")


def test_an_old_follower_that_skipped_a_record_goes_with_the_others():
    """Nothing is copied from it, and it is about to go."""
    lab = advance(zone(desired(3)), "join:z-b2")
    lab.named("z-a2").passed_over = 7
    join, *_ = plan_roll(lab.desired, lab.observe()).steps
    assert (join.id, join.source) == ("join:z-b2", "z-a3")
    while actions := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(actions[0])
    assert {server.name for server in lab.servers} == {"z-b1", "z-b2", "z-b3"}


def test_a_new_member_that_skipped_a_record_is_refused_unless_it_is_reseeded():
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    new = lab.named("z-b2")
    new.passed_over = 7
    assert "`onebaton recover`" in only_reason(lab, "diverged")
    new.oned = False
    assert plan_roll(lab.desired, lab.observe()).steps[0].id == "seed:z-b2"
    while actions := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(actions[0])
    assert new.passed_over is None


def test_two_that_are_stopped_and_masked_do_not_pass():
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    for name in ("z-a2", "z-a3"):
        lab.named(name).oned, lab.named(name).masked = False, True
    assert blockers(lab) == [("server-unhealthy", ANY)] * 2


def test_two_new_members_down_do_not_pass():
    lab = advance(zone(desired(5)), "retire:1:z-a2")
    lab.named("z-b4").oned = lab.named("z-b5").oned = False
    assert blockers(lab) == [("server-unhealthy", ANY)] * 2


def test_a_new_member_that_cannot_be_inspected_does_not_pass():
    lab = advance(zone(desired(3)), "join:z-b3")
    lab.named("z-b2").oned, lab.named("z-b2").ssh = False, False
    assert "server 4 (z-b2)" in only_reason(lab, "server-unhealthy")


def test_what_a_hand_over_leaves_behind_passes():
    lab = advance(zone(desired(3)), "hand-over:0:z-a1:z-b1")
    hand_over = plan_roll(lab.desired, lab.observe()).steps[0]
    lab.steps(hand_over)[0]()
    assert lab.leader is None
    assert plan_roll(lab.desired, lab.observe()).steps[0] == hand_over


def test_a_hand_over_with_a_new_member_down_does_not_pass():
    lab = advance(zone(desired(3)), "hand-over:0:z-a1:z-b1")
    lab.steps(plan_roll(lab.desired, lab.observe()).steps[0])[0]()
    lab.named("z-b3").oned = False
    assert blockers(lab)[0] == ("no-leader", ANY)


def test_an_old_leader_that_died_and_is_not_masked_is_no_hand_over():
    lab = advance(zone(desired(3)), "hand-over:0:z-a1:z-b1")
    lab.named("z-a1").oned = lab.named("z-a1").vip = False
    lab.leader = None
    assert blockers(lab)[0] == ("no-leader", ANY)


def test_a_running_member_that_fell_out_of_the_log_is_stopped_by_its_operator():
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    lab.named("z-b2").index = lab.index - 200_000
    assert "z-b2" in only_reason(lab, "seed-outdated")
    lab.named("z-b2").oned = False
    lab.named("z-b2").index = None
    assert plan_roll(lab.desired, lab.observe()).steps[0].id == "seed:z-b2"


def test_terms_that_differ():
    lab = zone(desired(3))
    world = lab.observe()
    ahead = replace(world.members[2], raft=replace(world.members[2].raft, term=9))
    world = replace(world, members=(*world.members[:2], ahead))
    found = refused_for(plan_roll, lab.desired, world)[0]
    assert (found.id, found.evidence) == ("other-term", "9, and z-a1 in 3")
    assert "z-a3" in found.what


def test_a_machine_that_cannot_be_looked_into():
    lab = zone(desired(3))
    lab.named("z-a2").ssh = False
    assert "z-a2" in only_reason(lab, "machine-uninspected")


def test_nobody_holds_the_vip():
    lab = zone(desired(3))
    lab.named("z-a1").vip = False
    assert blockers(lab) == [("vip-on-none", ANY)]


def test_two_hold_the_vip():
    lab = zone(desired(3))
    lab.named("z-a3").vip = True
    assert blockers(lab) == [("vip-on-several", "z-a1, z-a3")]


def test_the_vip_on_a_follower():
    lab = zone(desired(3))
    lab.named("z-a1").vip, lab.named("z-a3").vip = False, True
    assert blockers(lab) == [("vip-not-on-leader", "z-a3 holds it, z-a1 leads")]


def test_a_missing_vip_is_not_excused_by_a_retirement():
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    lab.steps(plan_roll(lab.desired, lab.observe()).steps[0])[0]()
    lab.named("z-a1").vip = False
    assert blockers(lab) == [("vip-on-none", ANY)]


def test_another_schema_is_a_cut_over_that_has_to_be_rehearsed():
    lab = zone(desired(3, of=image("7.0.2", schema=NEXT_SCHEMA)))
    assert only_reason(lab, "not-rehearsed") == (
        "the change of the schema to 7.0.0 was never rehearsed: the zone's is 6.10.0, and there "
        "is no rehearsal of onebaton/z:7.0.2.\n"
        "→ Rehearse it: `onebaton rehearse --version 7.0.2`."
    )


def test_schemas_are_compared_as_strings_both_of_them():
    lab = zone(desired(3, of=image("6.10.5", schema=Schema("6.10.0", "6.10.1"))))
    assert "6.10.0/6.10.1" in only_reason(lab, "not-rehearsed")


def test_a_follower_of_another_schema():
    lab = zone(desired(3))
    lab.named("z-a2").schema = NEXT_SCHEMA
    assert blockers(lab) == [("other-schema", "z-a2: 7.0.0; 6.10.5 requires 6.10.0")]


def test_an_image_that_was_never_asked_for_its_schema():
    lab = zone(desired(3, of=image(schema=UNKNOWN_SCHEMA)))
    assert blockers(lab) == [("image-schema-unknown", ANY)]


def test_an_unknown_schema_of_a_member():
    lab = zone(desired(3))
    lab.named("z-a2").schema = None
    assert "z-a2" in only_reason(lab, "schema-unknown")


def test_an_older_release_is_refused_only_for_its_schema():
    lab = zone(desired(3, of=image("6.10.0")), version="6.10.5")
    assert plan_roll(lab.desired, lab.observe()).steps
    older = image("6.8.0", schema=Schema("6.8.0", "6.8.0"))
    lab = zone(desired(3, of=older), version="6.10.5")
    assert blockers(lab) == [("image-older", "z-a3 runs 6.10.5, the image has 6.8.0")]


def test_versions_are_compared_as_numbers():
    assert version_key("6.10.0") > version_key("6.9.80")
    assert version_key("6.10.0.1") > version_key("6.10.0")
    assert version_key("6.10.0-1~bpo12") == version_key("6.10.0")


def test_settings_that_were_not_seen():
    lab = zone(desired(3))
    assert blockers(lab, replace(lab.observe(), settings=None))[0] == ("settings-unknown", ANY)


def test_an_endless_timeout():
    lab = settings(zone(desired(3)), xmlrpc_timeout_ms=0)
    assert blockers(lab) == [("no-rpc-timeout", "XMLRPC_TIMEOUT_MS is 0")]


def test_a_short_election_timeout_at_the_pace_of_heartbeats():
    """Measured: a timeout equal to the heartbeat's broke the zone for seconds."""
    lab = settings(zone(desired(3)), broadcast_timeout_ms=501)
    assert blockers(lab) == [("steering-too-short", "1000 ms, and heartbeats come every 501 ms")]


def test_a_short_election_timeout_that_would_not_win():
    lab = zone(desired(3, election_timeout_ms=1000))
    assert blockers(lab) == [("steering-too-long", ANY)]


def test_a_leader_that_was_preferred_itself_can_be_rolled_again():
    """It runs with the shorter timeout until its next start; it does not stand for election."""
    lab = settings(zone(desired(3)), election_timeout_ms=1000)
    assert plan_roll(lab.desired, lab.observe()).steps


def test_a_log_that_outruns_the_seeds():
    """Half of LOG_RETENTION for as long as the database takes: a minute, and more by its size."""
    lab = zone(desired(3))
    lab.records_per_second = 1000
    assert plan_roll(lab.desired, lab.observe()).steps
    lab.named("z-a2").database_bytes = 10 << 30
    assert "1000.0 records/s for 1084 s are 1084000" in only_reason(lab, "log-too-short")


def test_secrets_that_cannot_be_read():
    lab = zone(desired(3))
    lab.named("z-a2").secret = None
    assert "z-a2" in only_reason(lab, "secrets-unreadable")


def test_a_name_that_is_in_use_elsewhere():
    """OpenNebula accepts a second server of the same name without a word."""
    lab = zone(desired(3), slot=None)
    old = lab.servers[2]
    lab.servers[2] = Server(old.id, "z-a1", old.endpoint)
    reason = only_reason(lab, "name-in-use")
    assert f"z-a1 is in use: server 2 at http://{ELSEWHERE[2]}:2633/RPC2." in reason


def test_both_slots_in_use():
    lab = zone(desired(3))
    address = SLOTS["b"][1]
    lab.servers.append(Server(9, "alien", lab.desired.endpoint(address)))
    lab.machines[address] = replace(lab.named("z-a2"), name="alien", address=address, spec=None)
    assert "z-b2 is in use: server 9" in only_reason(lab, "address-in-use")


def test_too_few_addresses():
    goal = replace(desired(3), slots={"a": SLOTS["a"], "b": SLOTS["b"][:2]})
    reason = only_reason(zone(goal), "too-few-addresses")
    assert "network.generations.b" in reason
    assert "2 of 3" in reason


def test_a_removed_server_that_still_runs():
    lab = zone(desired(3))
    spec = image("6.9.0")
    node = replace(desired(3, of=spec).specs("b")[0], name="z-x1", address="10.0.0.99")
    lab.machines[node.address] = Machine(node.name, node.address, "6.9.0", node, oned=True)
    assert "z-x1" in only_reason(lab, "stray-server")


def test_a_stopped_machine_of_a_new_member_is_not_replaced():
    """It may hold what others lack; only a machine that is permanently gone is re-created."""
    lab = advance(zone(desired(3)), "retire:1:z-a2")
    lab.named("z-b3").state = NodeState.STOPPED
    assert "server 5 (z-b3)" in only_reason(lab, "server-unhealthy")


def test_everything_at_once():
    lab = settings(zone(desired(3, preferred_timeout_ms=5000)), xmlrpc_timeout_ms=0)
    lab.enabled = False
    lab.named("z-a2").oned = False
    lab.named("z-a3").vip = True
    lab.named("z-a3").schema = Schema("6.6.0", "6.6.0")
    assert [cause for cause, _ in blockers(lab)] == [
        "zone-disabled",
        "no-rpc-timeout",
        "server-unhealthy",
        "vip-on-several",
        "other-schema",
        "steering-too-long",
    ]


def with_local_images(lab: Lab, name: str):
    world = lab.observe()
    members = tuple(
        replace(m, facts=replace(m.facts, local_datastores=True)) if m.host.name == name else m
        for m in world.members
    )
    return replace(world, members=members)


def test_images_on_an_old_machine_do_not_change_the_plan():
    lab = zone(desired(3))
    steps = plan_roll(lab.desired, lab.observe()).steps
    assert plan_roll(lab.desired, with_local_images(lab, "z-a2")).steps == steps


def test_a_revoked_image_is_refused_before_and_in_the_middle_of_a_roll():
    lab = zone(desired(3))
    for until in ("", "join:z-b2"):
        if until:
            lab.desired = replace(lab.desired, revoked="")
            advance(lab, until)
        lab.desired = replace(lab.desired, revoked="it has a hole")
        reason = only_reason(lab, "image-revoked")
        assert "it has a hole" in reason
        assert "onebaton abort" in reason


def test_an_election_to_a_revoked_image_is_completed():
    lab = advance(zone(desired(3)), "hand-over:0:z-a1:z-b1")
    hand_over = plan_roll(lab.desired, lab.observe()).steps[0]
    lab.desired = replace(lab.desired, revoked="it has a hole")
    assert blockers(lab) == [("image-revoked", ANY)]
    lab.steps(hand_over)[0]()
    assert plan_roll(lab.desired, lab.observe()).steps[0] == hand_over
