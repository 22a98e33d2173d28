"""What counts as drift, each kind by name, and what does not."""

from dataclasses import dataclass, field, replace

import pytest
from tests.fakes.configurations import VIP, FakeConfigurations, as_written, decided
from tests.fakes.desired import ELSEWHERE, desired, image, next_release
from tests.fakes.planned.seen import SeenZone
from tests.fakes.planned.zone import zone
from tests.fakes.platform import FakePlatform
from tests.fakes.simulated.cluster import SimulatedCluster, quiet_zone

from onebaton.checks.health.drift import Drift, DriftInputs, collect_drift_inputs, drift_view
from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.facts import Unknown
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeState
from onebaton.core.model.world import Health
from onebaton.core.model.zone import RaftState
from onebaton.machines.node.inspection.facts import NodeConfiguration
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.desired import DesiredState, Replacement
from onebaton.upgrade.rollout.progress import AT_REST, PendingChanges, goal_of
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision

OLD = image("6.10.0")


@dataclass
class Place(SeenZone):
    """A zone on the image that is wanted: z-a1 (server 0) leads, z-a2 and z-a3 follow."""

    goal: DesiredState
    machines: dict[str, NodeConfiguration | Unknown]
    unbaked: str = ""
    channel: str | None = None
    revoked: dict[str, str] = field(default_factory=dict)
    pending: tuple[str, ...] = ()
    unmanaged: dict[str, str] = field(default_factory=dict)

    def files(self, name: str, **changes: object) -> None:
        """Change what is found in a machine's files."""
        self.machines[name] = replace(self.machines[name], **changes)

    def setting(self, name: str, **changes: str) -> None:
        """Change a setting of its ``oned.conf``; names with two underscores for the slash."""
        settings = dict(self.machines[name].settings)
        settings |= {key.replace("__", "/"): value for key, value in changes.items()}
        self.files(name, settings=tuple(settings.items()))

    def drift(self) -> tuple[Drift, ...]:
        """The reported drift."""
        world = self.world
        sight = DriftInputs(
            desired=self.goal,
            world=world,
            vip=VIP,
            monitored_at=VIP.address,
            unbaked=self.unbaked,
            channel=self.channel,
            revoked=self.revoked,
            settings={m.server.id: decided(m.server.id) for m in world.members},
            configured=self.machines,
            pending=self.pending,
            unmanaged=self.unmanaged,
        )
        return drift_view(sight, 5.0, AT_REST).rows


def at_rest(goal: DesiredState | None = None) -> Place:
    goal = goal or desired(3, of=OLD)
    machines = {f"z-a{n + 1}": as_written(n) for n in range(goal.size)}
    return Place(zone(goal), goal, dict(machines))


def test_a_zone_as_configured_has_none():
    assert at_rest().drift() == ()


def disabled(p: Place) -> None:
    p.lab.enabled = False


def no_leader(p: Place) -> None:
    p.lab.leader = None
    p.member(0, raft=None, health=Health.UNHEALTHY)


def too_few(p: Place) -> None:
    p.goal = desired(5, of=OLD)


def somebody_elses(p: Place) -> None:
    p.member(1, node=None)


def other_name(p: Place) -> None:
    p.part("server", 1, name="one-2")


def other_port(p: Place) -> None:
    p.part("server", 1, endpoint="http://10.0.0.12:2634/RPC2")


def down(p: Place) -> None:
    p.lab.named("z-a2").oned = False


def is_parked(p: Place) -> None:
    p.lab.named("z-a2").stop_and_mask()
    p.lab.named("z-a2").parked_at = 1.0


def switched_off(p: Place) -> None:
    p.lab.named("z-a2").state = NodeState.STOPPED


def vanished(p: Place) -> None:
    p.lab.named("z-a2").state = NodeState.VANISHED


def silent(p: Place) -> None:
    p.lab.named("z-a2").ssh = False


def masked(p: Place) -> None:
    p.part("facts", 1, oned_masked=True)


def would_not_come_back(p: Place) -> None:
    p.part("facts", 1, oned_enabled=False)


def left_over(p: Place) -> None:
    p.lab.do(Provision((p.goal.specs("b")[0],)))


def stranger(p: Place) -> None:
    p.unmanaged["10.0.0.22"] = "an oned (follower)"


def unbaked(p: Place) -> None:
    p.unbaked = "no image of OpenNebula 6.10.0 was baked"


def revoked(p: Place) -> None:
    p.revoked[OLD.digest] = "a hole"


def newer_image(p: Place) -> None:
    p.goal = desired(3)


def promoted(p: Place) -> None:
    p.goal, p.channel = desired(3), "production"


def terraform(p: Place) -> None:
    p.pending = ("replace node z-a2 (its specification changed)",)


def edited(p: Place) -> None:
    p.setting("z-a2", RAFT__LOG_RETENTION="1000")


def unset(p: Place) -> None:
    settings = tuple(pair for pair in p.machines["z-a2"].settings if pair[0] != "PORT")
    p.files("z-a2", settings=settings)


def monitor(p: Place) -> None:
    p.files("z-a2", monitor_address="auto")


def added(p: Place) -> None:
    p.files("z-a2", statements=(*p.machines["z-a2"].statements, ("API_LIST_ORDER", "d9")))


def changed(p: Place) -> None:
    p.files("z-a2", statements=(("LOG", "other"), ("VM_MAD", "d2")))


def removed(p: Place) -> None:
    p.files("z-a2", statements=(("LOG", "d1"),))


def remotes(p: Place) -> None:
    p.files("z-a2", files=(("/etc/one/cli", "f1"), ("/var/lib/one/remotes/hooks", "other")))


def unread(p: Place) -> None:
    p.machines["z-a2"] = Unknown("z-a2 does not answer over ssh")


def secrets(p: Place) -> None:
    p.part("facts", 1, secret_digest="other content")


def in_place(p: Place) -> None:
    p.part("facts", 1, package_version="6.10.5")


def migrated(p: Place) -> None:
    p.part("facts", 1, schema=Schema("7.0.0", "7.0.0"))


def two_holders(p: Place) -> None:
    p.lab.named("z-a2").vip = True


def no_holder(p: Place) -> None:
    p.lab.named("z-a1").vip = False


KINDS = [
    (disabled, "members", "zone z", "enabled", "disabled"),
    (no_leader, "members", "zone z", "one server that leads", "none"),
    (too_few, "members", "zone z", "5 servers", "3: z-a1, z-a2, z-a3"),
    (somebody_elses, "members", "server 1 (z-a2)", "a node of this cluster", "unmanaged"),
    (other_name, "members", "server 1 (one-2)", "z-a2", "one-2"),
    (other_port, "members", "server 1 (z-a2)", "http://10.0.0.12:2633/RPC2", "2634"),
    (down, "members", "server 1 (z-a2)", "healthy", "does not answer"),
    (is_parked, "members", "server 1 (z-a2)", "healthy", "does not answer"),
    (switched_off, "nodes", "z-a2", "running", "stopped"),
    (vanished, "nodes", "z-a2", "running", "there is no such machine"),
    (silent, "nodes", "z-a2", "answers over ssh", "does not"),
    (masked, "nodes", "z-a2", "opennebula.service enabled", "masked"),
    (would_not_come_back, "nodes", "z-a2", "opennebula.service enabled", "disabled"),
    (left_over, "nodes", "z-b1", "generation a serves", "running, outside of the zone"),
    (stranger, "nodes", "10.0.0.22", "unused", "an oned (follower)"),
    (unbaked, "images", "catalogue", "an image of OpenNebula 6.10.0", "no image"),
    (revoked, "images", "z-a1", "may be used", "which was revoked: a hole"),
    (newer_image, "images", "z-a3", "onebaton/z:6.10.5, the newest of 6.10.5", "onebaton/z:6.10.0"),
    (promoted, "images", "z-a3", "z:6.10.5, the channel production's", "onebaton/z:6.10.0"),
    (terraform, "terraform", "nodes as they are", "no change", "replace node z-a2"),
    (edited, "configuration", "z-a2:/etc/one/oned.conf", "RAFT/LOG_RETENTION = 250000", "1000"),
    (unset, "configuration", "z-a2:/etc/one/oned.conf", "PORT = 2633", "not set"),
    (monitor, "configuration", "z-a2:/etc/one/monitord.conf", "= 10.0.0.100", "auto"),
    (added, "configuration", "z-a2:/etc/one/oned.conf", "API_LIST_ORDER", "added by hand"),
    (changed, "configuration", "z-a2:/etc/one/oned.conf", "LOG", "changed by hand"),
    (removed, "configuration", "z-a2:/etc/one/oned.conf", "VM_MAD", "removed by hand"),
    (remotes, "configuration", "z-a2:/var/lib/one/remotes/hooks", "on z-a1, z-a3", "other content"),
    (unread, "configuration", "z-a2", "files that can be read", "does not answer"),
    (secrets, "configuration", "z-a2:/var/lib/one/.one", "the leader's secrets", "others"),
    (in_place, "versions", "z-a2", "OpenNebula 6.10.0", "6.10.5 installed"),
    (migrated, "versions", "z-a2", "database schema 6.10.0", "7.0.0"),
    (two_holders, "vip", "10.0.0.100/24", "on z-a1, which leads, alone", "on z-a1, z-a2"),
    (no_holder, "vip", "10.0.0.100/24", "on z-a1, which leads, alone", "on no machine"),
]


@pytest.mark.parametrize(
    ("disturb", "area", "place", "expected", "found"), KINDS, ids=[k[0].__name__ for k in KINDS]
)
def test_each_kind_is_reported_with_its_place_and_the_remedy(disturb, area, place, expected, found):
    ctx = at_rest()
    disturb(ctx)
    told = ctx.drift()
    one = next(d for d in told if (d.area, d.place) == (area, place))
    assert expected in one.expected
    assert found in one.found
    assert all(d.way_back.endswith(".") for d in told)


@pytest.mark.parametrize(
    "disturb",
    [
        k[0]
        for k in KINDS
        if k[0] not in {revoked, newer_image, promoted, no_leader, vanished, too_few}
    ],
)
def test_one_thing_is_reported_once(disturb):
    ctx = at_rest()
    disturb(ctx)
    assert len(ctx.drift()) == 1


def test_a_newer_image_of_the_same_release_may_wait_unless_a_channel_has_it():
    ctx = at_rest()
    ctx.goal = replace(ctx.goal, image=replace(ctx.goal.image, digest="sha256:baked-again"))
    assert ctx.drift() == ()
    ctx.channel = "production"
    assert {one.area for one in ctx.drift()} == {"images"}


def test_a_zone_that_is_too_small_lacks_its_nodes_as_well():
    ctx = at_rest()
    too_few(ctx)
    assert [(d.area, d.place) for d in ctx.drift()] == [
        ("members", "zone z"),
        ("nodes", "z-a4"),
        ("nodes", "z-a5"),
    ]


def test_a_parked_server_comes_back_by_unpark():
    ctx = at_rest()
    is_parked(ctx)
    assert "onebaton unpark z-a2" in ctx.drift()[0].way_back


def test_a_foreign_zone_reports_only_its_servers():
    goal = desired(3, of=OLD)
    lab = zone(goal, slot=None)
    ctx = Place(lab, goal, {})
    assert {m.server.address for m in ctx.world.members} == set(ELSEWHERE[:3])
    told = ctx.drift()
    assert [d.area for d in told] == ["members"] * 3 + ["nodes"] * 3


def test_files_without_the_images_own_are_compared_between_machines():
    ctx = at_rest()
    for name in ("z-a1", "z-a2", "z-a3"):
        ctx.files(name, packaged=())
    assert ctx.drift() == ()
    changed(ctx)
    (one,) = ctx.drift()
    assert (one.place, one.expected) == ("z-a2:/etc/one/oned.conf", "the same LOG as on z-a1, z-a3")


def test_without_a_majority_all_are_named():
    ctx = at_rest()
    remotes(ctx)
    del ctx.machines["z-a3"]
    (one,) = ctx.drift()
    assert (one.place, one.found) == ("/var/lib/one/remotes/hooks", "z-a1 against z-a2")


def test_machines_of_two_images_are_not_compared():
    ctx = at_rest()
    remotes(ctx)
    ctx.lab.named("z-a2").spec = replace(
        ctx.lab.named("z-a2").spec, image=image().name, image_digest=image().digest
    )
    assert [d.area for d in ctx.drift()] == []


def test_a_word_for_no_leader_with_two():
    ctx = at_rest()
    leader = ctx.world.members[0].raft
    ctx.member(1, raft=replace(leader, server_id=1, state=RaftState.LEADER))
    assert "z-a1, z-a2" in next(d.found for d in ctx.drift() if d.place == "zone z")


# What is under way, and what is kept


def view(ctx: Place, others: SimulatedCluster | None = None, *, under_way=AT_REST):
    world = ctx.world
    specs = [node.spec for node in world.nodes]
    platform = FakePlatform({spec.image: spec.image_digest for spec in specs})
    platform.apply(specs)
    configurations = FakeConfigurations(ctx.machines)
    api = (others or SimulatedCluster([])).api
    seen = DriftInputs(ctx.goal, world, VIP, VIP.address, unbaked="", channel=None, revoked={})
    sight = collect_drift_inputs(seen, platform, configurations, api)
    assert {method for method, _ in api.calls} == {"raft_status"}
    return drift_view(sight, 5.0, under_way), configurations


def test_a_half_done_rollout_is_drift_that_is_expected():
    ctx = at_rest()
    ctx.goal = desired(3)
    ctx.lab.desired = ctx.goal
    plan = plan_roll(ctx.goal, ctx.world)
    ctx.lab.do(plan.steps[0])
    told, _ = view(ctx, under_way=PendingChanges(goal_of(ctx.goal, 1.0)))
    assert {row.place for row in told.rows if row.area == "nodes"} == {"z-b1", "z-b2", "z-b3"}
    (note,) = told.notes
    assert "with the new nodes z-b1, z-b2, z-b3, is unfinished: `onebaton rollout` resumes" in note
    assert "drift is expected until its end" in note
    assert "onebaton abort" in note


def test_a_machine_that_is_being_replaced_is_named():
    ctx = at_rest()
    replacement = Replacement("z-a2", "10.0.0.12", "i2", OLD.digest)
    told, _ = view(ctx, under_way=PendingChanges(replacement=replacement))
    assert "the replacement of the machine z-a2 is unfinished" in told.notes[0]


def cut_over() -> Place:
    """The zone after a cut-over that is not final."""
    goal = next_release(3)
    lab = zone(desired(3, of=OLD))
    lab.desired = goal
    while steps := plan_roll(goal, lab.observe()).steps:
        lab.do(steps[0])
        assert not isinstance(steps[0], Destroy)
        if isinstance(steps[0], CutOver):
            assert lab.last_cutover is not None
    assert lab.last_cutover is not None
    assert lab.last_cutover.phase is CutoverPhase.SERVED
    machines = {m.host.name: as_written(m.server.id) for m in lab.observe().members}
    return Place(lab, goal, machines)


def test_the_generation_that_a_cut_over_left_is_no_drift():
    assert cut_over().drift() == ()


def test_but_its_oned_must_not_run():
    ctx = cut_over()
    ctx.lab.named("z-a2").oned = True
    (one,) = ctx.drift()
    assert (one.area, one.place, one.found) == ("nodes", "z-a2", "oned runs")
    assert "onebaton finalize" in one.way_back


def test_nor_may_its_machine_be_gone():
    ctx = cut_over()
    ctx.lab.named("z-a2").state = NodeState.VANISHED
    (one,) = ctx.drift()
    assert (one.area, one.place) == ("nodes", "z-a2")


def test_while_it_is_cut_over_all_is_expected():
    ctx = cut_over()
    last_cutover = ctx.lab.last_cutover
    assert isinstance(last_cutover, CutoverRecord)
    ctx.lab.last_cutover = replace(last_cutover, phase=CutoverPhase.CUTTING, served_at=None)
    told, _ = view(ctx)
    assert "a cut-over to z-b" in told.notes[0]


# What is read


def test_only_machines_that_answer_are_read_and_nothing_is_changed():
    ctx = at_rest()
    silent(ctx)
    told, configurations = view(ctx)
    assert configurations.calls == [("z-a1", "z-a3")]
    assert [(row.area, row.place) for row in told.rows] == [("nodes", "z-a2")]
    assert told.notes == ()


def test_a_machine_that_answers_at_a_free_address_is_a_stranger():
    there = quiet_zone(theirs="10.0.0.22")
    told, _ = view(at_rest(), there)
    assert [(row.place, row.found) for row in told.rows] == [("10.0.0.22", "an oned (leader)")]


def test_a_platform_that_could_not_do_it_is_reported():
    ctx = at_rest()

    class Refuses(FakePlatform):
        def pending(self, _wanted):
            raise RefusedError("10.0.0.12 is taken", details=["by x"], resolution="Free it.")

    seen = DriftInputs(ctx.goal, ctx.world, VIP, VIP.address, unbaked="", channel=None, revoked={})
    files = FakeConfigurations(ctx.machines)
    sight = collect_drift_inputs(seen, Refuses({}), files, SimulatedCluster([]).api)
    (one,) = drift_view(sight, 5.0, AT_REST).rows
    assert (one.area, one.found) == ("terraform", "10.0.0.12 is taken: by x")


@pytest.mark.parametrize("role", ["standalone", "master", "slave"])
def test_only_a_slave_is_warned_of_deleting_a_server_twice(role):
    place = at_rest(replace(desired(3, of=OLD), role=role))
    somebody_elses(place)
    (row,) = (row for row in place.drift() if "server-del" in str(row))
    assert ("lowers its quorum" in str(row)) is (role == "slave")
