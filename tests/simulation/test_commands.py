"""Whole commands, from their words to what they print and keep, on a cluster in memory."""

import contextlib
import json
import os
import signal
import socket
import sys
from functools import partial

import pytest
from tests.fakes.desired import desired
from tests.fakes.hypervisors import FakeHypervisors
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import let_die, nobody_looks
from tests.fakes.simulated.commands import wired
from tests.fakes.simulated.context import make_folder
from tests.fakes.simulated.cutover import accept_loss, assert_served_by_the_old, goal_of
from tests.fakes.simulated.cutover import zone as zone_to_cut
from tests.fakes.simulated.reversal import UNSUPPORTED
from tests.fakes.simulated.tool import NEW, OLD, Tool, assert_rolled, running_zone
from tests.fakes.store import MemoryStore
from tests.fakes.terminal import Terminal

from onebaton.checks.health.drift import Drift, DriftView
from onebaton.core.errors import StepFailedError
from onebaton.core.model.finding import Finding
from onebaton.core.model.zone import Hypervisor
from onebaton.machines.image.catalogue import Catalogue
from onebaton.main import main
from onebaton.output.report import console


@pytest.fixture
def store() -> MemoryStore:
    return MemoryStore()


def kept(store: MemoryStore) -> list[str]:
    return [key for key in store.keys("reports/") if key.endswith(".json")]


def test_discarding_names_the_changed_machines_before_it_asks(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    goal = goal_of()
    cluster = zone_to_cut(goal)

    def machine(number: int, row: str) -> None:
        """As a database has it: name, state and host."""
        leader = cluster.leader
        assert leader is not None
        cluster.commit(leader, cluster.raft.append(leader, ("vm_pool", str(number), row)))

    for number in (1, 2, 3, 4):
        machine(number, f"vm{number} ACTIVE h1")
    Tool(cluster, goal).roll()
    words = ["rollback", "--discard-writes", "-c", str(file)]
    with wired(cluster, store):
        machine(2, "vm2 ACTIVE h2")
        machine(3, "")
        machine(4, "vm4 POWEROFF h1")
        machine(5, "vm5 ACTIVE h3")
        cluster.clock.sleep(1.0)
        assert main(words) == 2
        said = capsys.readouterr().err
        for line in (*(f"VM {number} " for number in (2, 3, 4, 5)), "--yes"):
            assert line in said
        assert "VM 1 " not in said
        assert cluster.leader is not None
        assert cluster.leader.machine == "z-b1"
        accept_loss(cluster)
        assert main([*words, "--yes"]) == 0
        assert "VM 5 " in capsys.readouterr().out
    cluster.traffic = True
    assert_served_by_the_old(cluster)


def read_all(cluster) -> list:
    machines = cluster.machines.values()
    return [(one.active, one.database.tables.get("vm_pool")) for one in machines]


def test_check_status_and_doctor_say_whether_a_rollback_keeps_the_writes(tmp_path, store, capsys):
    file, goal = make_folder(tmp_path / "z"), goal_of()
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()

    def ask(*words: str) -> tuple[int, dict]:
        status = main([*words, "-c", str(file), "--json"])
        return status, json.loads(capsys.readouterr().out)

    with wired(cluster, store):
        assert "for the full check, run" in ask("status")[1]["notes"][-1]
        before = read_all(cluster)
        status, answer = ask("rollback", "--check")
        assert (status, answer["keeps_writes"], read_all(cluster)) == (0, True, before)
        assert "the full check last passed at" in ask("status")[1]["notes"][-1]
        cluster.reversal.disproved = [Finding("fsck", "an error", "", "")]
        assert ask("rollback", "--check")[0] == 4
        assert "for the full check, run" in ask("status")[1]["notes"][-1]
        cluster.leader.database.tables["vm_pool"] = {"7": UNSUPPORTED}
        status, answer = ask("rollback", "--check")
        assert (status, [one["id"] for one in answer["obstacles"]]) == (4, ["vtpm"])
        assert any("VM 7" in note for note in ask("status")[1]["notes"])
        (row,) = (row for row in ask("doctor")[1]["rows"] if row["check"] == "rollback")
        assert (row["verdict"], row["blocks"], "VM 7" in row["what"]) == ("warning", False, True)
        assert main(["rollback", "--check", "--discard-writes", "-c", str(file)]) == 2


def test_machines_of_somebody_else_are_stopped_named_and_left_alone(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    goal = desired(3)
    cluster = running_zone(goal, own=False)
    old = {server.machine for server in cluster.raft.oneds.values()}
    with wired(cluster, store):
        assert main(["rollout", "-c", str(file), "--until", "handed-over"]) == 0
        capsys.readouterr()
        assert main(["rollout", "-c", str(file), "--json"]) == 0
    notes = json.loads(capsys.readouterr().out)["notes"]
    left = [note.partition(" ")[0] for note in notes if "it stays as it is" in note]
    assert set(left) == old
    for name in old:
        machine = cluster.machines[name]
        assert (machine.active, machine.masked, machine.holds_vip) == (False, True, False)


def test_a_rollout_stops_waits_is_approved_and_ends(tmp_path, store, capsys):
    stages = "stages: {approve: [handed-over], soak_s: {joined: 60}}\n"
    file = make_folder(tmp_path / "z", more=stages)
    goal = desired(3)
    cluster = running_zone(goal)
    words = ["-c", str(file)]
    with wired(cluster, store):
        assert main(["rollout", *words, "--until", "cut"]) == 2
        assert "this rollout is a roll" in capsys.readouterr().err
        assert main(["rollout", *words, "--until", "provisioned", "--json"]) == 0
        report = json.loads(capsys.readouterr().out)
        assert report["ending"] == "stopped"
        assert report["go_on"] == f"onebaton rollout --config {file}"
        assert main(["continue", *words]) == 4
        assert "no rollout waits" in capsys.readouterr().err
        cluster.clock.sleep(5.0)
        assert main(["rollout", *words]) == 3
        said = capsys.readouterr().out
        assert f"to resume: onebaton continue --config {file}" in said
        assert "survives 2 more failures" in said
        assert main(["status", *words]) == 0
        assert "waits for an approval before the stage handed-over" in capsys.readouterr().out
        cluster.clock.sleep(5.0)
        assert main(["continue", *words, "--as", "ada"]) == 0
        said = capsys.readouterr()
        assert "ada approves the stage handed-over" in said.err
        assert_rolled(cluster, goal)
        assert len(cluster.elections) == 1
        # All that is left are its reports, the nodes' records, and what `verify` compares with.
        left = [k for k in store.content if not k.startswith(("reports/", "journal/"))]
        assert sorted(left) == [
            "cloud.json",
            "definitions.json",
            "previous-images.txt",
            "state-copy.json",
        ]
        assert len(kept(store)) == 3
        cluster.clock.sleep(5.0)
        assert main(["rollout", *words]) == 0
        assert len(kept(store)) == 3
        capsys.readouterr()
        assert main(["report", *words]) == 0
        listed = capsys.readouterr().out
        assert listed.count("-rollout") == 3
        for ending in ("stopped", "waiting", "finished"):
            assert ending in listed
        assert main(["report", "last", *words, "--out", str(tmp_path / "it.html")]) == 0
        assert capsys.readouterr().out == ""
        html = (tmp_path / "it.html").read_text()
        for name in ("it.txt", "none/it.md"):
            assert main(["report", "last", *words, "--out", str(tmp_path / name)]) == 2
        assert "hand over from server 0" in html
        assert "handed-over was approved by ada" in html


def answering(monkeypatch, answers: str) -> None:
    """A person is at the terminal, and types this."""
    monkeypatch.setattr("sys.stdin", Terminal(answers))
    monkeypatch.setattr(
        "onebaton.commands.framework.is_live", lambda _environ, *streams: sys.stdin in streams
    )


def test_a_person_is_shown_the_plan_and_asked(tmp_path, store, monkeypatch, capsys):
    words = ["rollout", "-c", str(make_folder(tmp_path / "z"))]
    cluster = running_zone(desired(3))
    with wired(cluster, store):
        answering(monkeypatch, "n\n")
        assert main(words) == 130
        said = capsys.readouterr().err
        assert said.index("provision z-b1") < said.index("Carry out this plan?")
        assert said.endswith("nothing was changed\n")
        assert len(cluster.platform.nodes()) == 3
        assert "lock.json" not in store.content
        # If the zone changes before the answer, the new plan has to be agreed to as well.
        answering(monkeypatch, "y\ny\n")
        asked = []

        def confirm(what: str, _word: str) -> None:
            asked.append(what)
            if len(asked) == 1:
                cluster.raft.oneds["z-a1"].election_timeout_ms = 1
                cluster.kill("z-a1")
                cluster.clock.sleep(20)
                cluster.bring_back("z-a1")
                cluster.clock.sleep(20)

        monkeypatch.setattr("onebaton.commands.framework.ask", confirm)
        assert main(words) == 0
        assert len(asked) == 2
    assert_rolled(cluster, desired(3))


@pytest.mark.parametrize(
    ("moment", "is_asked"), [("before delete_server 0", False), ("after load z-b1", True)]
)
def test_an_interrupted_hand_over_is_seen_through_without_a_question(
    tmp_path, store, monkeypatch, capsys, *, moment, is_asked
):
    words = ["rollout", "-c", str(make_folder(tmp_path / "z"))]
    cluster = running_zone(desired(3))
    with wired(cluster, store):
        assert let_die(cluster, partial(main, words), moment)
        answering(monkeypatch, "y\n")
        assert main(words) == 0
    assert ("Carry out this plan?" in capsys.readouterr().err) == is_asked
    assert_rolled(cluster, desired(3))


def test_a_run_tells_how_long_it_should_take_by_the_last_one(tmp_path, store, monkeypatch):
    expected = []
    monkeypatch.setattr(
        console.PlainReporter, "expect", lambda _, seconds: expected.append(seconds)
    )
    words = ["-c", str(make_folder(tmp_path / "z"))]
    Catalogue(store).add(NEW)
    with wired(running_zone(desired(3)), store):
        assert main(["rollout", *words]) == 0
        assert {*expected} == {None}, "the first run knows nothing"
        expected.clear()
        assert main(["replace", "z-b2", "--yes", *words]) == 0
        assert main(["replace", "z-b3", "--yes", *words]) == 0
    *times, end = [seconds for seconds in expected if seconds is not None]
    assert 10 < times[0] < 60
    assert times == sorted(times, reverse=True)
    assert 0 < end < times[0]
    assert expected[-1] is None


def test_a_rollout_that_fails_keeps_a_report_and_goes_on(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    goal = desired(3)
    cluster = running_zone(goal)

    def fail(what: str) -> None:
        if what == "before add_server z-b2":
            raise StepFailedError("z-b2 | <burnt> down", details=["at noon"], resolution="Mend it.")

    cluster.at_point = fail
    words = ["-c", str(file)]
    with wired(cluster, store):
        assert main(["rollout", *words]) == 1
        assert "error: z-b2 | <burnt> down" in capsys.readouterr().err
        cluster.at_point = nobody_looks
        (key,) = kept(store)
        report = json.loads(store.content[key])
        assert report["ending"] == "failed"
        assert report["problem"] == ["z-b2 | <burnt> down", "at noon"]
        assert [step["outcome"] for step in report["steps"]] == ["done", "done", "done", "failed"]
        assert [s["voters"] for s in report["samples"]] == [3, 4]
        assert {s["leader"] for s in report["samples"]} == {"z-a1"}
        html = store.content[key.replace(".json", ".html")].decode()
        assert "z-b2 | &lt;burnt&gt; down" in html
        assert "<burnt>" not in html
        assert r"z-b2 \| \<burnt\> down" in store.content[key.replace(".json", ".md")].decode()
        assert main(["rollout", *words]) == 0
        assert_rolled(cluster, goal)
        assert main(["report", "20000101T000000-rollout", *words]) == 2
        assert main(["report", "../lock", *words, "--format", "json"]) == 2
        assert "there is no report of a run '../lock'" in capsys.readouterr().err


def test_hypervisors_follow_in_waves_and_none_of_them_fails_a_rollout(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    hosts = FakeHypervisors([Hypervisor(n, f"h{n}", "6.10.0") for n in range(5)], unreachable={3})
    # ^C while the first wave is updated.
    hosts.meanwhile = lambda: signal.raise_signal(signal.SIGINT)
    words = ["rollout", "-c", str(file)]
    with wired(running_zone(desired(3)), store, hypervisors=hosts):
        file.write_text(file.read_text() + "  hypervisors: {sync: true, wave: 2}\n")
        assert main([*words, "--json"]) == 130
        said = capsys.readouterr()
        assert json.loads(said.out)["ending"] == "interrupted"
        assert "updating the drivers of hypervisors 1 to 2 of 5" in said.err
        assert f"To resume: onebaton rollout --config {file}" in said.err
        assert hosts.waves == [(0, 1)]

        hosts.meanwhile = lambda: None
        assert main([*words, "--json"]) == 0
        report = json.loads(capsys.readouterr().out)
        assert hosts.waves == [(0, 1), (2, 3), (4,)]
        assert [(s["step_id"], s["outcome"]) for s in report["steps"]] == [
            ("sync:hypervisors", "failed")
        ]
        assert "1 of 3 hypervisors could not be updated: h3" in report["notes"]
        assert "h3: No route to host" in report["notes"]
        assert "as oneadmin on z-b1: onehost sync --force 3" in " ".join(report["notes"])

        # The rollout is over: what it could not do is not begun again.
        assert main(words) == 0
        assert len(hosts.waves) == 3


def test_drivers_that_onehost_sync_has_not_recorded_count(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z", more="  hypervisors: {sync: true}\n")
    hosts = FakeHypervisors([Hypervisor(0, "h0", "6.10.0")])
    hosts.update = lambda *_, **__: True
    with wired(running_zone(desired(3)), store, hypervisors=hosts):
        assert main(["rollout", "-c", str(file), "--json"]) == 0
    step = json.loads(capsys.readouterr().out)["steps"][-1]
    assert (step["step_id"], step["outcome"]) == ("sync:hypervisors", "done")


@pytest.mark.parametrize("syncs", [True, False])
def test_after_a_rollback_the_old_database_is_not_believed_about_drivers(
    tmp_path, store, capsys, syncs
):
    file, goal = make_folder(tmp_path / "z"), goal_of()
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()
    accept_loss(cluster)
    noted = [Hypervisor(n, f"h{n}", "6.10.0") for n in range(3)]
    hosts = FakeHypervisors(current=noted, unreachable={2})
    file.write_text(file.read_text() + f"  hypervisors: {{sync: {syncs}, wave: 2}}\n")
    with wired(cluster, store, hypervisors=hosts):
        assert main(["rollback", "-c", str(file), "--yes", "--json"]) == 0
    notes = " ".join(json.loads(capsys.readouterr().out)["notes"])
    assert hosts.waves == ([(0, 1), (2,)] if syncs else [])
    assert ("1 of 3 hypervisors could not be updated: h2" in notes) == syncs
    assert "onehost sync --force" in notes


def test_of_a_run_that_was_killed_its_journal_tells(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    words = ["-c", str(file)]
    with wired(cluster, store):
        assert let_die(cluster, partial(main, ["rollout", *words]), "after add_server z-b1")
        assert kept(store) == []
        assert main(["report", *words, "--json"]) == 0
        (row,) = json.loads(capsys.readouterr().out)
        assert (row["ending"], row["formats"]) == ("unfinished", [])
        assert main(["report", row["run"], *words, "--format", "json"]) == 0
        report = json.loads(capsys.readouterr().out)
        assert [step["outcome"] for step in report["steps"]] == ["done", "done", "unfinished"]
        assert report["steps"][-1]["step_id"] == "join:z-b1"
        assert report["began_at"] == pytest.approx(row["began_at"], abs=5.0)
        assert main(["report", "last", *words, "--format", "md"]) == 0
        assert "still running, or killed" in capsys.readouterr().out


def test_a_replacement_that_was_killed_is_known_to_every_command(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    Catalogue(store).add(OLD)
    words = ["-c", str(file)]
    with wired(cluster, store):
        replace_it = partial(main, ["replace", "z-a2", *words, "--yes"])
        assert let_die(cluster, replace_it, "before create z-a2")
        capsys.readouterr()
        half_done = "the replacement of the machine z-a2 is unfinished: `onebaton replace z-a2`"
        assert main(["status", *words]) == 0
        assert half_done in capsys.readouterr().out
        assert main(["doctor", *words, "--window", "0"]) == 4
        told = capsys.readouterr().out
        assert "the machine z-a2 is being replaced" in told
        assert "the zone has 2 of 3 servers" in told
        assert main(["abort", *words, "--yes"]) == 0
        told = capsys.readouterr().out
        assert "no rollout is unfinished" in told
        assert half_done in told
        # Nobody is here to ask, and nothing is left to be destroyed.
        assert main(["replace", "z-a2", *words]) == 0
        assert_rolled(cluster, desired(3, of=OLD))
        assert main(["status", *words]) == 0
        assert "unfinished" not in capsys.readouterr().out


def test_after_a_cut_over_there_is_nothing_to_abort_but_a_way_back(tmp_path, store, capsys):
    goal = cutover.goal_of("offline")
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()
    with wired(cluster, store):
        assert main(["abort", "-c", str(make_folder(tmp_path / "z")), "--yes"]) == 0
    told = capsys.readouterr().out
    assert "no rollout is unfinished" in told
    assert "`onebaton rollback` brings it back" in told


def test_a_rollout_that_runs_is_not_told_as_one_that_waits(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    words = ["-c", str(file)]
    told = []

    def look(what: str) -> None:
        if what == "after add_server z-b2":
            cluster.at_point = nobody_looks
            capsys.readouterr()
            assert main(["status", *words]) == 1
            told.append(capsys.readouterr().out)

    cluster.at_point = look
    with wired(cluster, store):
        assert main(["rollout", *words]) == 0
        (status,) = told
        assert (
            f"a run is in progress: `onebaton rollout --config {file}` since 1970-01-01" in status
        )
        assert (
            f"on {socket.gethostname()} (process {os.getpid()}), at the step: join z-b2" in status
        )
        assert "unfinished" not in status
        assert "zone z: 4 of 5 servers healthy" in status
        capsys.readouterr()
        assert main(["status", *words]) == 0
        assert "in progress" not in capsys.readouterr().out


def test_one_that_is_down_and_not_parked_is_not_back_in_service(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    words = ["z-a3", "-c", str(file)]
    with wired(cluster, store):
        assert main(["unpark", *words]) == 0
        assert capsys.readouterr().out.startswith("zone z: z-a3 is not parked, and answers\n")
        cluster.kill("z-a3")
        assert main(["unpark", *words]) == 4
        told = capsys.readouterr()
        assert "z-a3 is not parked, but does not serve" in told.err
        assert "back in service" not in told.out


def test_a_plan_is_refused_that_the_platform_could_not_carry_out(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    cluster.platform.taken.add("10.0.0.22")
    with wired(cluster, store):
        for command in ("plan", "rollout"):
            assert main([command, "-c", str(file)]) == 4
            told = capsys.readouterr()
            assert "the address 10.0.0.22 of node z-b2 is in use" in told.err
            assert "provision" not in told.out
        assert cluster.platform.written == 1, "as the zone was founded"


def test_nothing_is_asked_of_the_platform_while_nobody_leads(tmp_path, store, monkeypatch):
    """A run that died in the hand-over: the zone waits for the next one."""
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))

    def pending(_wanted):
        assert cluster.leader is not None
        return ()

    with wired(cluster, store):
        roll = partial(main, ["rollout", "-c", str(file)])
        assert let_die(cluster, roll, "after cut_off_leader z-a1")
        assert cluster.leader is None
        monkeypatch.setattr(cluster.platform, "pending", pending)
        assert main(["rollout", "-c", str(file)]) == 0
    assert_rolled(cluster, desired(3))


def test_machines_of_another_cluster_are_left_alone_by_every_command(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3), own=False)
    for machine in cluster.machines.values():
        machine.cluster = "prod"
    cluster.frontends.calls.clear()
    changing = (["park", "one-2"], ["unpark", "one-2"], ["rollout"], ["bootstrap"], ["abort", "-y"])
    with wired(cluster, store):
        for command in (*changing, ["plan"], ["replace", "one-2", "-y"], ["status"], ["doctor"]):
            assert main([*command, "-c", str(file)]) == 4
            assert "one-2 was created by prod" in capsys.readouterr().err
        assert {method for method, _ in cluster.frontends.calls} == {"facts"}
        assert cluster.platform.nodes() == ()
        # Those that nobody marked are taken over.
        for machine in cluster.machines.values():
            machine.cluster = None
        assert main(["park", "one-2", "-c", str(file)]) == 0


def test_a_changed_host_key_is_told_as_such(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    cluster = running_zone(desired(3))
    cluster.machines["z-a3"].trusted = False
    with wired(cluster, store):
        for command, status in ((["status"], 1), (["park", "z-a3"], 4), (["plan"], 4)):
            assert main([*command, "-c", str(file)]) == status
            told = capsys.readouterr()
            assert "z-a3 presents a changed ssh host key" in told.out + told.err
            assert "no answer over ssh" not in told.out + told.err


def test_no_report_is_kept_yet(tmp_path, store, capsys):
    file = make_folder(tmp_path / "z")
    with wired(running_zone(desired(3)), store):
        assert main(["report", "-c", str(file)]) == 0
        assert capsys.readouterr().out.startswith("there is no report yet")
        assert main(["report", "last", "-c", str(file)]) == 2
        for words in (["report"], ["report", "last"]):
            assert main([*words, "--out", str(tmp_path / "x.html"), "-c", str(file)]) == 2
        assert not (tmp_path / "x.html").exists()


@pytest.mark.parametrize(
    ("strategy", "moment", "said"),
    [
        ("surge", "add_server z-b1", "remove z-b1 from the zone and destroy z-b1, z-b2, z-b3"),
        ("swap", "create z-a3", "re-create z-a3, z-a2 from their previous image, one at a time"),
    ],
)
def test_what_an_abort_would_do_is_said_before_it_asks(
    tmp_path, store, capsys, *, strategy, moment, said
):
    words = ["-c", str(make_folder(tmp_path / "z", strategy=strategy))]
    cluster = running_zone(desired(3, strategy))
    Catalogue(store).add(OLD)
    with wired(cluster, store):
        assert let_die(cluster, partial(main, ["rollout", *words]), f"after {moment}")
        capsys.readouterr()
        assert main(["abort", *words]) == 2
    assert f"this would {said}" in capsys.readouterr().err


def test_a_cut_over_is_final_once_somebody_agreed(tmp_path, store, capsys):
    goal = goal_of()
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()
    words = ["finalize", "-c", str(make_folder(tmp_path / "z"))]
    with wired(cluster, store):
        assert main(words) == 2
        assert "destroy z-a1, z-a2, z-a3, and rule out a rollback" in capsys.readouterr().err
        assert main([*words, "--yes"]) == 0
        assert "the last cut-over is final" in capsys.readouterr().out
        assert main(words) == 0
        assert "keeps no old generation" in capsys.readouterr().out


def test_finalize_names_the_adopted_machines_once(tmp_path, store, capsys):
    goal = goal_of()
    cluster = zone_to_cut(goal, own=False)
    Tool(cluster, goal).roll()
    with wired(cluster, store), contextlib.redirect_stderr(sys.stdout):
        assert main(["finalize", "--yes", "-c", str(make_folder(tmp_path / "z"))]) == 0
    assert capsys.readouterr().out.count("stopped and masked") == 1


def test_a_cluster_is_destroyed_once_somebody_agreed(tmp_path, store, monkeypatch, capsys):
    cluster = running_zone(desired(3))
    words = ["destroy", "-c", str(make_folder(tmp_path / "z"))]
    left = []
    monkeypatch.setattr(cluster.platform, "apply", lambda desired, _: left.append([*desired]))
    with wired(cluster, store):
        assert main(words) == 2
        assert "this would destroy zone z: z-a1, z-a2, z-a3 and all" in capsys.readouterr().err
        assert left == []
        assert main([*words, "--yes"]) == 0
        assert capsys.readouterr().out == "destroyed z-a1, z-a2, z-a3\n"
        assert left == [[]]
        monkeypatch.setattr(cluster.platform, "nodes", tuple)
        assert main(words) == 0
        assert capsys.readouterr().out == "there is nothing to destroy\n"


@pytest.mark.parametrize(("rows", "status"), [(0, 0), (2, 3)])
def test_drift_ends_with_its_own_status(tmp_path, monkeypatch, capsys, *, rows, status):
    row = Drift("vip", "10.0.0.100/24", "on n1", "on n2", "Take it off.")
    view = DriftView("lab", "6.10.5", 1.0, (row,) * rows, ("unfinished",))
    monkeypatch.setattr(
        "onebaton.checks.health.drift.collect_drift_inputs", lambda sight, *_: sight
    )
    monkeypatch.setattr("onebaton.checks.health.drift.drift_view", lambda *_: view)
    with wired(running_zone(desired(3)), MemoryStore()):
        assert main(["drift", "--json", "-c", str(make_folder(tmp_path / "z"))]) == status
    shown = json.loads(capsys.readouterr().out)
    assert [one["place"] for one in shown["rows"]] == ["10.0.0.100/24"] * rows
    assert shown["notes"] == ["unfinished"]
