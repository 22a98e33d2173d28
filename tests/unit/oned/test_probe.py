"""The probe against hand-made outages, on a clock that only the test moves."""

import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from tests.fakes.shared_clock import SharedClock
from tests.fakes.simulated.api import DOCUMENTS, documents_of
from tests.fakes.simulated.cluster import quiet_zone
from tests.fakes.simulated.raft import endpoint, refusal

from onebaton.context.local import SystemClock
from onebaton.core.errors import UnavailableError
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import RaftState, Server, Zone
from onebaton.core.views import GapRow, StepRow
from onebaton.machines.oned.gaps import Ledger, gap_of
from onebaton.machines.oned.probe import CHECK_PREFIX, PREFIX, VIP_TARGET, Probe
from onebaton.machines.oned.service_probe import ServiceProbe
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.rollout.events import Observed, StepBegun, StepEnded
from onebaton.upgrade.rollout.probing import ServerProbe
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.join import ResetElectionTimeout
from onebaton.upgrade.rollout.steps.step import Preparing

VIP = endpoint("10.0.0.100")
N1, N2, N3 = (endpoint(f"10.0.0.{n}") for n in (11, 12, 13))
BEGIN = 1000.0


class Scene:
    """A probe at 10/s (members 2 writes/s) of a zone of three, and its clock."""

    def __init__(self, **members: str) -> None:
        self.clock = SharedClock("probe ", BEGIN)
        self.cluster = quiet_zone()
        self.api, self.leader = self.cluster.api, self.cluster.leader
        self.outages: list[tuple[str, float, float, Callable[[], None]]] = []
        self.api.before = self._before
        self.probe = Probe(
            self.api,
            self.clock,
            vip_endpoint=VIP,
            rate_hz=10,
            member_write_rate_hz=2,
            timeout_s=2.0,
        )
        self._members = members

    def watch(self) -> ServerProbe:
        return ServerProbe(self.probe, ServiceProbe(lambda *_: False, self.clock, bool))

    @property
    def documents(self) -> dict[int, str]:
        return documents_of(self.leader)

    def put(self, documents: dict[int, str]) -> None:
        """Another client creates these documents; an empty name deletes one."""
        for number, name in documents.items():
            self.cluster.raft.append(self.leader, (DOCUMENTS, str(number), name))

    def start(self) -> None:
        self.probe.start()
        self.probe.follow(self._members)

    def outage(self, at: str, begin: float, end: float, what: Callable[[], None]) -> None:
        """From begin to end (seconds after the start) calls to ``at`` meet this."""
        self.outages.append((at, BEGIN + begin, BEGIN + end, what))

    def _before(self, _method: str, at: str) -> None:
        for where, begin, end, what in self.outages:
            if where == at and begin <= self.clock.monotonic() < end:
                what()

    def hang(self) -> None:
        self.clock.sleep(2.0)
        raise UnavailableError("no whole answer within 2 s")

    def run(self, seconds: float) -> None:
        self.clock.run_until(BEGIN + seconds)


@contextmanager
def running(*, at_full_rate=True, **members: str) -> Iterator[Scene]:
    scene = Scene(**members)
    scene.probe.expects_downtime |= at_full_rate
    scene.start()
    try:
        yield scene
    finally:
        scene.clock.release()
        scene.probe.stop()


def world_of(**members: str) -> World:
    """A world of these servers."""
    servers = tuple(Server(i, name, at) for i, (name, at) in enumerate(members.items()))
    zone = Zone(0, "z", enabled=True, servers=servers)
    listed = tuple(Member(server, Health.HEALTHY) for server in servers)
    return World(zone, listed, nodes=(), settings=None)


def refuse() -> None:
    raise UnavailableError("the connection was refused")


def no_leader() -> None:
    raise refusal(8192, "Cannot process request, no leader found")


def found(scene: Scene, target: str, kind: str) -> GapRow:
    (gap,) = [g for g in scene.probe.gaps() if (g.target, g.kind) == (target, kind)]
    return gap


def test_without_an_outage_the_gap_is_the_schedules():
    with running(n2=N2) as scene:
        scene.run(5)
        for target, kind, rate in (
            ("VIP", "read", 10),
            ("VIP", "write", 10),
            ("n2", "read", 10),
            ("n2", "write", 2),
        ):
            gap = found(scene, target, kind)
            assert gap.longest_s == pytest.approx(1 / rate)
            assert gap.failed == 0
            assert 5 * rate - 1 <= gap.requests <= 5 * rate + 1


def test_an_outage_is_measured_to_one_period():
    with running() as scene:
        scene.outage(VIP, 2.0, 3.1, refuse)
        scene.run(6)
        for kind in ("read", "write"):
            gap = found(scene, VIP_TARGET, kind)
            assert 1.1 <= gap.longest_s <= 1.1 + 0.2
            assert BEGIN + 1.9 <= gap.began_at <= BEGIN + 2.0
            assert BEGIN + 3.1 <= gap.ended_at <= BEGIN + 3.2
        assert found(scene, VIP_TARGET, "read").failed == 11
        assert found(scene, VIP_TARGET, "write").failed == 11


def test_reads_continue_while_writes_are_refused():
    with running() as scene:
        scene.run(2)
        scene.leader.state = RaftState.CANDIDATE
        scene.run(4)
        scene.leader.state = RaftState.LEADER
        scene.run(6)
        write = found(scene, VIP_TARGET, "write")
        assert 2.0 <= write.longest_s <= 2.2
        assert write.failed == 20
        assert found(scene, VIP_TARGET, "read").longest_s == pytest.approx(0.1)


def test_a_dropped_connection_counts_until_tcp_has_retried_it():
    """The zone is back after 0.2 s, but a client that connected meanwhile waits for a second."""
    with running() as scene:
        scene.outage(VIP, 2.0, 2.2, lambda: scene.clock.sleep(1.03))
        scene.run(6)
        gap = found(scene, VIP_TARGET, "write")
        assert (gap.longest_s, gap.failed) == (pytest.approx(1.36, abs=0.01), 0)


@pytest.mark.parametrize("begin", [2.01, 2.04, 2.08])
@pytest.mark.parametrize("length", [0.6, 0.85, 1.01, 1.04, 1.5, 2.01])
def test_the_gap_is_that_of_the_first_client_that_was_dropped(begin, length):
    """Its retry can come just too early, while that of a later request succeeds."""
    with running() as scene:

        def retry_each_second() -> None:
            scene.clock.sleep(math.ceil(BEGIN + begin + length - scene.clock.monotonic()))

        scene.outage(VIP, begin, begin + length, retry_each_second)
        scene.run(8)
        clients_s = math.ceil(length) + 0.1
        for kind in ("read", "write"):
            assert clients_s <= found(scene, VIP_TARGET, kind).longest_s + 1e-6 < clients_s + 0.4


def test_a_hung_request_counts_until_its_timeout():
    with running() as scene:
        scene.outage(VIP, 2.0, 2.2, scene.hang)
        scene.run(8)
        gap = found(scene, VIP_TARGET, "read")
        assert gap.longest_s == pytest.approx(2.3)
        assert gap.failed == 1


def test_unanswered_requests_are_bounded():
    unanswered = [0, 0]
    with running() as scene:
        lock = threading.Lock()

        def hang() -> None:
            with lock:
                unanswered[0] += 1
                unanswered[1] = max(unanswered)
            try:
                scene.hang()
            finally:
                with lock:
                    unanswered[0] -= 1

        scene.outage(VIP, 2.0, 20.0, hang)
        scene.run(12)
        assert unanswered[1] == 3  # a read, a write and a retry
        gap = found(scene, VIP_TARGET, "read")
        assert gap.longest_s >= 10.0
        assert gap.requests < 20 + 10
        scene.outages.clear()


def test_what_was_missed_is_not_made_up_for():
    with running() as scene:
        scene.outage(VIP, 2.0, 2.6, scene.hang)
        scene.run(8)
        gap = found(scene, VIP_TARGET, "read")
        assert gap.requests <= 70


def test_targets_come_and_go():
    with running() as scene:
        scene.run(1)
        scene.probe.add("n9", N2)
        scene.probe.add("n9", N3)  # there already: nothing changes
        scene.run(3)
        scene.probe.remove("n9")
        scene.outage(N2, 3.0, 99.0, refuse)
        calls = len(scene.api.calls)
        scene.run(6)
        assert {at for _, at in scene.api.calls[calls:]} == {VIP}
        gap = found(scene, "n9", "read")
        assert gap.longest_s <= 0.2
        assert gap.failed == 0
        assert 19 <= gap.requests <= 21
        assert all(at != N3 for _, at in scene.api.calls)


def test_it_follows_the_zone():
    with running(n1=N1, n2=N2) as scene:
        scene.run(1)
        scene.probe.follow({"n2": N2, "n3": N3})
        scene.run(2)
        calls = len(scene.api.calls)
        scene.run(4)
        assert {at for _, at in scene.api.calls[calls:]} == {VIP, N2, N3}
        assert found(scene, "n1", "read").ended_at <= BEGIN + 1
        assert 29 <= found(scene, "n3", "read").requests <= 31


def test_a_cut_over_leaves_the_virtual_ip_and_then_the_zone_that_came_of_it():
    """A removed target is no gap; the address that clients keep using is probed throughout."""
    with running(n1=N1, n2=N2) as scene:
        watch = scene.watch()
        scene.run(2)
        watch.on(StepBegun(CutOver("n3", "stand-by")))
        for at in (VIP, N1, N2):
            scene.outage(at, 2.0, 4.5, refuse)
        scene.run(4)
        watch.on(Observed(world_of(n3=N3)))
        scene.run(8)
        assert found(scene, "n1", "write").longest_s == pytest.approx(0.5)
        assert found(scene, "n2", "read").longest_s == pytest.approx(0.1)
        n3 = found(scene, "n3", "read")
        assert n3.requests - n3.failed > 30
        assert 2.5 <= found(scene, VIP_TARGET, "write").longest_s <= 2.7


def test_while_no_downtime_is_expected_one_request_in_five_is_sent_and_no_gap_is_seen():
    with running(n2=N2) as scene:
        scene.watch().on(StepBegun(ResetElectionTimeout("n2")))
        scene.run(10)
        reads = found(scene, VIP_TARGET, "read")
        assert 19 <= reads.requests <= 22
        assert reads.longest_s == pytest.approx(0.1)
        assert found(scene, "n2", "write").longest_s == pytest.approx(0.5)


def test_the_checks_before_and_after_a_cut_are_probed_at_the_low_rate():
    with running(at_full_rate=False) as scene:
        watch, cut = scene.watch(), CutOver("n3", "stand-by")
        ended = StepEnded(StepRow(cut.id, str(cut), BEGIN + 10, 10.0, "done", ""))
        totals = []
        for until, event in ((10, Observed(world_of())), (20, StepBegun(cut)), (30, ended)):
            watch.on(event)
            scene.run(until)
            totals.append(found(scene, VIP_TARGET, "write").requests)
        assert totals == pytest.approx([20, 120, 140], abs=3)


def test_the_slow_work_before_a_cut_is_probed_at_the_low_rate():
    with running(at_full_rate=False) as scene:
        watch, totals = scene.watch(), []
        watch.on(StepBegun(CutOver("n3", "stand-by")))
        for until, is_over in ((10, False), (20, True)):
            watch.on(Preparing(is_over))
            scene.run(until)
            totals.append(found(scene, VIP_TARGET, "write").requests)
        assert totals == pytest.approx([20, 120], abs=3)


@pytest.mark.parametrize("begin", [2.05, 2.25, 2.45])
def test_an_unexpected_outage_is_probed_at_the_full_rate_and_not_understated(begin):
    with running() as scene:
        scene.watch().on(StepBegun(ResetElectionTimeout("n2")))
        scene.outage(VIP, begin, begin + 3, refuse)
        scene.run(8)
        reads = found(scene, VIP_TARGET, "read")
        assert reads.failed >= 25
        assert 3.0 <= reads.longest_s <= 3.6


def test_who_was_never_asked_has_no_gap_and_who_never_answered_has():
    with running() as scene:
        watch = scene.watch()
        scene.run(1)
        watch.on(Observed(world_of(n1=N1)))
        watch.on(StepBegun(CutOver("n3", "stand-by")))
        scene.outage(N2, 0.0, 9.0, refuse)
        watch.on(Observed(world_of(n2=N2)))
        scene.run(4)
        scene.clock.release()
        targets = {row.target for row in watch.gaps()}
        assert targets == {VIP_TARGET, "n2"}


def test_from_the_start_to_the_first_good_answer_counts():
    with running(n2=N2) as scene:
        scene.outage(N2, 0.0, 3.0, no_leader)
        scene.run(5)
        gap = found(scene, "n2", "read")
        assert gap.began_at == BEGIN
        assert 3.0 <= gap.longest_s <= 3.1


def test_a_document_removed_externally_is_replaced():
    with running() as scene:
        scene.run(2)
        scene.put(dict.fromkeys(scene.documents, ""))
        scene.run(4)
        write = found(scene, VIP_TARGET, "write")
        assert write.failed == 1
        assert write.longest_s <= 0.2 + 1e-6
        assert len(scene.documents) == 1


def test_one_document_a_target_and_none_is_left():
    scene = Scene(n2=N2, n3=N3)
    scene.put({900: "somebody's"})
    scene.start()
    scene.run(3)
    assert sorted(n.rsplit("-", 1)[1] for n in scene.documents.values() if n != "somebody's") == [
        "VIP",
        "n2",
        "n3",
    ]
    scene.clock.release()
    result = scene.probe.stop()
    assert scene.documents == {900: "somebody's"}
    assert (result.removed, result.problem) == (3, None)
    assert scene.probe.stop() is result
    assert not [t for t in threading.enumerate() if t.name.startswith("probe")]


def test_leftovers_of_earlier_runs_go_and_those_of_later_ones_stay():
    scene = Scene()
    scene.put(
        {
            900: f"{PREFIX}999-abcdef-VIP",
            901: f"{PREFIX}1001-abcdef-VIP",
            902: f"{PREFIX}of somebody",
            903: f"{CHECK_PREFIX}abcdef",
        }
    )
    scene.start()
    scene.run(1)
    scene.clock.release()
    assert scene.probe.stop().removed == 3
    assert set(scene.documents) == {901, 902}


def test_what_a_killed_run_left_can_be_removed_without_probing():
    scene = Scene()
    scene.put({900: f"{PREFIX}999-abcdef-VIP", 901: "somebody's"})
    scene.clock.release()
    result = scene.probe.stop()
    assert (result.removed, result.problem, result.gaps) == (1, None, ())
    assert scene.documents == {901: "somebody's"}


def test_cleaning_goes_through_any_server_that_accepts_it():
    scene = Scene(n2=N2, n3=N3)
    scene.start()
    scene.run(1)
    scene.outage(VIP, 1.0, 99.0, refuse)
    scene.outage(N2, 1.0, 99.0, no_leader)
    scene.clock.release()
    result = scene.probe.stop()
    assert (result.removed, result.problem) == (3, None)
    assert scene.documents == {}


def test_what_cannot_be_cleaned_up_is_reported():
    scene = Scene()
    scene.start()
    scene.run(1)
    scene.outage(VIP, 1.0, 99.0, no_leader)
    scene.clock.release()
    result = scene.probe.stop()
    assert result.removed == 0
    assert result.problem is not None
    assert "no leader found" in result.problem


def test_stop_does_not_wait_for_what_never_ends(monkeypatch):
    monkeypatch.setattr("onebaton.machines.oned.probe.CLEANING_S", 0.2)
    monkeypatch.setattr("onebaton.machines.oned.probe.GRACE_S", 0.1)
    scene = Scene()
    over = threading.Event()
    api = quiet_zone().api
    api.before = lambda _method, _at: over.wait() and None
    scene.probe = Probe(
        api, scene.clock, vip_endpoint=VIP, rate_hz=10, member_write_rate_hz=2, timeout_s=0.1
    )
    scene.clock.release()
    scene.probe.start()
    time.sleep(0.05)
    result = scene.probe.stop()
    over.set()
    assert result.problem is not None


def test_no_document_is_created_after_the_end():
    api, made, over = quiet_zone().api, [], threading.Event()

    def hang(method: str, _at: str) -> None:
        if method == "create_document":
            made.append(method)
            over.wait()
            raise UnavailableError("no whole answer within 2 s")

    api.before = hang
    probe = Probe(
        api, SystemClock(), vip_endpoint=VIP, rate_hz=100, member_write_rate_hz=2, timeout_s=1
    )
    probe.start()
    time.sleep(0.2)
    threading.Timer(0.1, over.set).start()
    probe.stop()
    assert len(made) == 1


def test_rows_for_the_report():
    with running(n2=N2) as scene:
        scene.outage(VIP, 1.0, 2.0, refuse)
        scene.run(3)
        rows = scene.probe.gaps()
    assert [(r.target, r.kind) for r in rows] == [
        ("VIP", "read"),
        ("VIP", "write"),
        ("n2", "read"),
        ("n2", "write"),
    ]
    assert [r.failed for r in rows] == [10, 10, 0, 0]
    assert 1.0 <= rows[0].longest_s <= 1.2


def test_slow_answers_are_downtime_although_none_fails():
    ledger = Ledger(0.0)
    for at in (1.5, 3.0, 4.5):
        ledger.take(at, is_good=True, is_slow=True)
    ledger.take(5.0, is_good=True)
    row = gap_of("VIP", "write", [ledger], 5.0, 0.0)
    assert (row.longest_s, row.failed) == (5.0, 0)


def test_the_time_in_which_the_probe_was_stalled_is_downtime():
    ledger = Ledger(0.0, worth_s=0.5)
    ledger.take(0.0, is_good=True)
    ledger.skip(4.0)
    ledger.take(4.25, is_good=True)
    assert gap_of("VIP", "write", [ledger], 4.25, 0.0).longest_s == 4.25


def test_a_rollback_probes_the_leaders_services_and_no_server():
    with running(at_full_rate=False) as scene:
        followed, facts = [], SimpleNamespace(holds_vip=True, service_ports=(("onegate", 5030),))
        watch = ServerProbe(scene.probe, SimpleNamespace(follow=followed.append)).watch_vip_only()
        watch.on(Observed(SimpleNamespace(leader=SimpleNamespace(facts=facts))))
        totals = []
        for until, event in ((10, StepBegun(CutOver("n3", "stand-by"))), (20, Preparing(True))):
            watch.on(event)
            scene.run(until)
            totals.append(found(scene, VIP_TARGET, "write").requests)
        assert {row.target for row in scene.probe.gaps()} == {VIP_TARGET}
    assert followed == [(("onegate", 5030),)]
    assert totals == pytest.approx([20, 120], abs=3)


def test_the_checks_of_a_hand_over_are_probed_at_the_low_rate():
    with running(at_full_rate=False) as scene:
        watch, totals = scene.watch(), []
        begun = StepBegun(HandOver(Server(0, "n1", N1), "n2"))
        for until, event in ((10, begun), (20, Preparing(is_over=True))):
            watch.on(event)
            scene.run(until)
            totals.append(found(scene, VIP_TARGET, "write").requests)
        assert totals == pytest.approx([20, 120], abs=3)
