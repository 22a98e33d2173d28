"""Only one run changes a zone, even if each checkout has its own state."""

import json
from copy import deepcopy
from dataclasses import asdict, replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import SOLO, let_happen, nobody_looks
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.context import context_class
from tests.fakes.simulated.lock_files import SimulatedLockFiles
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import assert_rolled, running_zone
from tests.fakes.simulated.upkeep import SimulatedStateCopies
from tests.fakes.store import notes_in
from tests.simulation.record_release import rehearse
from tests.simulation.test_handover import HOURS, require_handed_over
from tests.simulation.test_operations import CHANGES, begin_at

from onebaton.core.errors import Status, StepFailedError
from onebaton.core.state.lock import YOUNG_S, this_process
from onebaton.core.state.zone_lock import TRUSTED_S, LockRecord, read_owners
from onebaton.upgrade.rollout.steps.files import FileHandOver

each_origin = pytest.mark.parametrize("own", [True, False], ids=["nodes", "adopted"])


class Site:
    """One zone and two checkouts, which share nothing but its machines."""

    def __init__(self, cluster, folder, patch, capture) -> None:
        self.cluster, self.files = cluster, SimulatedLockFiles(cluster)
        self.copies = SimulatedStateCopies(cluster)
        self.first = commands(folder / "first", cluster, patch, capture)
        self.second = commands(folder / "second", cluster, patch, capture)
        patch.setattr("onebaton.context.context.Context", self._open_context)

    def _open_context(self, options, *rest):
        ports = {"lock_files": self.files, "state_copies": self.copies, "store": self.first.store}
        if options.config == self.second.config:
            ports |= {"store": self.second.store, "notes": notes_in(self.second.store)}
        return context_class(self.cluster, **ports)(options, *rest)

    def choose_next_schema(self) -> None:
        for checkout in (self.first, self.second):
            checkout.add_image(cutover.NEXT)
            checkout.edit("version: 6.10.5", "version: 7.4.0")
            checkout.edit("ssh:", "accept_loss: {7.4.0: [document_pool]}\nssh:")
            rehearse(checkout)

    def require_locked_out(self, checkout: Commands, *words: str) -> None:
        """The command names the other checkout, and changes neither the zone nor its own state."""
        kept = checkout.store.content, self.files.content, self.copies.copies
        before, changes, watcher = deepcopy(kept), [], self.cluster.at_point
        self.cluster.at_point = changes.append
        assert checkout.run(*words) == Status.LOCKED, checkout.err
        self.cluster.at_point = watcher
        assert (changes, kept) == ([], before)
        other = self.first if checkout is self.second else self.second
        assert str(other.config) in checkout.err

    def roll_out_beside_second(self) -> list[str]:
        """The second checkout tries before each change of the first; returns those changes."""
        tried = []

        def point(what: str) -> None:
            if what.startswith("before") and what not in tried:
                tried.append(what)
                self.require_locked_out(self.second, "rollout")

        self.cluster.at_point = point
        assert self.first.run("rollout") == 0, self.first.err
        self.cluster.at_point = nobody_looks
        assert not any(LockRecord.parse(*file).owner for file in self._list_files())
        return tried

    def _list_files(self):
        return [
            file for file in self.files.content.items() if file[0].name in self.cluster.machines
        ]

    def leave_lock(self, **fields) -> None:
        """The second checkout's lock is on all nodes; ``fields`` are those of its owner."""
        owner = replace(this_process(str(self.second.config), self.cluster.clock.now()), **fields)
        for node in self.cluster.platform.nodes():
            self.files.content[node.host] = json.dumps(asdict(LockRecord(owner)))

    def list_owners(self):
        return read_owners(self.files, [*self.files.content])


@pytest.fixture
def own() -> bool:
    return True


@pytest.fixture
def site(tmp_path, monkeypatch, capsys, own) -> Site:
    return Site(running_zone(desired(3), own=own), tmp_path, monkeypatch, capsys)


# Two runs


@pytest.mark.parametrize("call", ["replace z-a2", "replace z-a3"])
def test_started_together_the_run_that_has_the_first_machine_wins(site: Site, call):
    def start_second(what: str) -> None:
        if what == call:
            site.files.before = nobody_looks
            site.require_locked_out(site.second, "rollout")

    site.files.before = start_second
    assert site.first.run("rollout") == 0, site.first.err
    assert site.second.err
    assert_rolled(site.cluster, desired(3))


def test_a_run_that_is_overtaken_between_reading_and_writing_loses(site: Site):
    site.files.before = lambda what: (
        what == "replace z-a1" and not site.files.content and site.leave_lock()
    )
    assert site.first.run("rollout") == Status.LOCKED
    assert [owner.command for owner in site.list_owners()] == [str(site.second.config)] * 3
    assert len(site.cluster.machines) == 3


@each_origin
def test_a_second_rollout_is_locked_out_at_every_change_of_a_roll(site: Site):
    assert len(site.roll_out_beside_second()) > 20
    assert site.second.run("rollout") == 0, site.second.err
    assert len(site.cluster.elections) == 1


@each_origin
def test_a_second_rollout_is_locked_out_at_every_change_of_a_cut_over(site: Site):
    site.choose_next_schema()
    assert any("freeze" in what for what in site.roll_out_beside_second())
    cutover.assert_served_by_the_new(site.cluster, cutover.goal_of())


def test_a_single_front_end_is_locked(tmp_path, monkeypatch, capsys):
    site = Site(Single().build(), tmp_path, monkeypatch, capsys)
    for checkout in (site.first, site.second):
        checkout.edit("  size:", f"  single_server: {SOLO}\n  size:")
    site.choose_next_schema()
    assert site.roll_out_beside_second()


@pytest.mark.parametrize(
    "words",
    ["switchover", "recover", "rehearse", "fsck --repair", "replace z-a2 --yes", "destroy --yes"],
)
def test_other_changes_are_locked_out(site: Site, words):
    site.leave_lock()
    site.require_locked_out(site.first, *words.split())


def test_status_names_the_run_of_another_checkout(site: Site):
    site.leave_lock()
    site.first.run("status", "--json")
    assert str(site.second.config) in site.first.out


def test_a_state_that_became_outdated_at_the_prompt_is_not_used(site: Site, monkeypatch):
    def confirm(*_) -> None:
        assert site.second.run("switchover", "z-a3") == 0, site.second.err

    monkeypatch.setattr("onebaton.usecases.replace._confirm", confirm)
    before = site.cluster.platform.nodes()
    assert site.first.run("replace", "z-a2") == Status.LOCKED
    assert site.cluster.platform.nodes() == before


@pytest.mark.parametrize("own", [False])
def test_a_zone_that_answers_late_is_locked_when_it_is_observed(site: Site, monkeypatch):
    monkeypatch.setattr(
        "onebaton.usecases.shared.change.locking._find_machines", lambda _context: []
    )
    let_happen(
        site.cluster, "before create z-a1", lambda: site.require_locked_out(site.second, "rollout")
    )
    assert site.first.run("rollout") == 0, site.first.err
    assert site.second.err


# Dead owners and lost machines


def test_the_lock_of_a_dead_process_of_this_machine_is_taken_at_once(site: Site):
    site.first.killed("rollout", at="after add_server z-b2")
    site.leave_lock(born=f"{this_process().born}0")
    assert site.first.run("rollout") == 0, site.first.err
    assert_rolled(site.cluster, desired(3))


def test_a_lock_from_elsewhere_is_broken_on_request_despite_a_lost_machine(site: Site):
    site.leave_lock(host="elsewhere")
    site.cluster.vanish("z-a2")
    words = ("replace", "z-a2", "--yes")
    site.require_locked_out(site.first, *words, "--break-lock")
    site.cluster.clock.sleep(YOUNG_S)
    site.require_locked_out(site.first, *words)
    assert site.first.run(*words, "--break-lock") == 0, site.first.err


def test_a_machine_that_missed_the_release_blocks_nobody(site: Site):
    held, host = {}, site.cluster.platform.nodes()[0].host
    site.cluster.at_point = lambda _what: held.update(site.files.content)
    assert site.first.run("switchover") == 0, site.first.err
    site.files.content[host] = held[host]
    assert site.second.run("switchover") == 0, site.second.err


def test_restarted_machines_are_locked_again(site: Site):
    def restart() -> None:
        site.files.content.clear()
        let_happen(
            site.cluster,
            "before add_server z-b2",
            lambda: site.require_locked_out(site.second, "rollout"),
        )

    let_happen(site.cluster, "after add_server z-b1", restart)
    assert site.first.run("rollout") == 0, site.first.err
    assert site.second.err


@pytest.mark.parametrize("call", ["read", "replace"])
def test_nothing_is_changed_if_no_machine_can_be_locked(site: Site, call):
    def fail(what: str) -> None:
        if what.startswith(call):
            raise StepFailedError("input/output error")

    changes = []
    site.files.before, site.cluster.at_point = fail, changes.append
    assert (site.first.run("rollout"), changes) == (Status.UNAVAILABLE, [])


# A lost lock


def test_a_run_stops_even_if_the_one_that_broke_its_lock_has_ended(site: Site):
    def break_lock() -> None:
        site.cluster.clock.sleep(YOUNG_S)
        assert site.second.run("recover", "--break-lock") == 0, site.second.err

    let_happen(site.cluster, "after create z-b3", break_lock)
    assert site.first.run("rollout") == Status.LOCKED, site.first.err
    assert site.cluster.machines["z-b1"].database is None


@pytest.mark.parametrize("is_cut", [False, True])
def test_a_lock_that_is_lost_within_the_step_stops_no_leader(site: Site, is_cut, monkeypatch):
    if is_cut:
        site.choose_next_schema()
    monkeypatch.setattr(site.cluster.cloud, "pause", lambda *_, **__: site.leave_lock())
    assert site.first.run("rollout") == Status.LOCKED, site.first.err
    assert (site.cluster.leader.machine, site.cluster.elections) == ("z-a1", [])
    assert len(site.list_owners()) == 6


@pytest.mark.parametrize("way", ["switchover", "cut-over", "rollback"])
def test_a_lock_that_is_lost_in_the_last_moment_stops_no_leader(site: Site, way, monkeypatch):
    """The lock was checked seconds ago, when the scheduler was paused."""
    words = ["switchover"] if way == "switchover" else ["rollout"]
    if way != "switchover":
        site.choose_next_schema()
    if way == "rollback":
        assert site.first.run("rollout") == 0, site.first.err
        words = ["rollback", "--yes"]
    leader, elections = site.cluster.leader, [*site.cluster.elections]
    last_look = "catch_up" if way == "switchover" else "require_little_left"
    monkeypatch.setattr(FileHandOver, last_look, lambda *_: site.leave_lock())
    assert site.first.run(*words) == Status.LOCKED, site.first.err
    assert (site.cluster.leader, site.cluster.elections) == (leader, elections)


def test_a_run_that_stalls_in_a_rollback_asks_again_before_it_releases(site: Site):
    site.choose_next_schema()
    assert site.first.run("rollout") == 0, site.first.err

    def stall(what: str) -> None:
        if what.startswith("after freeze"):
            site.cluster.at_point = nobody_looks
            site.cluster.clock.sleep(TRUSTED_S)
            site.leave_lock()

    site.cluster.at_point = stall
    assert site.first.run("rollback", "--yes") == Status.LOCKED, site.first.err
    assert set(site.cluster.elections) <= cutover.new_names(site.cluster)


@pytest.mark.parametrize("way", ["roll", "stand-by", "offline"])
def test_no_machine_is_asked_in_a_downtime(site: Site, way):
    leaders = []
    site.files.before = lambda _what: leaders.append(site.cluster.leader)
    if way == "roll":
        assert site.first.run("rollout") == 0, site.first.err
    else:
        site.choose_next_schema()
        assert site.first.run("rollout", "--cut", way) == 0, site.first.err
        assert ("offline migration" in site.first.err) == (way == "offline")
        assert site.first.run("rollback", "--yes") == 0, site.first.err
    assert leaders
    assert None not in leaders


# A state from before the nodes' copies


def test_an_early_state_learns_of_a_running_driver(site: Site):
    cluster, early = site.cluster, site.second
    cluster.write_every = 1000  # it waits for hours
    early.store.write("names.json", names := b'{"format": 1, "note": {}}')
    begin_at(cluster, CHANGES["roll"], ["image"], lasts_s=HOURS)
    assert site.first.run("switchover") == Status.LOCKED, site.first.err
    cluster.clock.sleep(5.0)
    early.run("plan")
    assert notes_in(early.store).drivers.load()
    assert early.store.read("names.json") is None
    assert names in map(early.store.read, early.store.keys("superseded/"))
    cluster.clock.sleep(HOURS)
    assert early.run("recover") == 0, early.err
    require_handed_over(cluster)


# A server that is listed twice


def list_again(cluster, name: str) -> int:
    cluster.guarded = False
    server = next(server for server in cluster.servers.values() if server.name == name)
    again = replace(server, id=cluster.next_server_id(cluster.leader))
    cluster.change_servers(cluster.leader, again, added=True)
    cluster.clock.sleep(2.0)
    return again.id


@pytest.mark.parametrize("is_running", [False, True])
def test_a_new_node_that_is_listed_twice_is_removed_by_the_advised_abort(site: Site, is_running):
    site.first.killed("rollout", at="before add_server z-b2")
    list_again(site.cluster, "z-b1")
    if not is_running:
        site.cluster.kill("z-b1")
    site.first.refused("rollout", naming="onebaton abort")
    assert "Start " not in site.first.err
    assert site.first.run("abort", "--yes") == 0, site.first.err
    assert (len(site.cluster.servers), site.cluster.late(), site.cluster.elections) == (3, [], [])


def test_of_an_old_server_the_entry_that_it_does_not_use_is_to_be_deleted(site: Site):
    surplus = list_again(site.cluster, "z-a2")
    site.first.refused("rollout", naming=f"onezone server-del 0 {surplus}")
    assert site.first.run("doctor", "--json") == Status.REFUSED
    assert f"onezone server-del 0 {surplus}" in site.first.out
