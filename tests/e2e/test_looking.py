"""Commands that only look, and one that must not act by mistake."""

import json
import re
import signal
import subprocess
import tarfile
from pathlib import Path

import pytest
from tests.e2e.conftest import NEW, NEXT_SCHEMA, OLD
from tests.e2e.lab import Lab
from tests.e2e.running import Outcome, run, running, wait_until

pytestmark = pytest.mark.e2e


def test_status_tells_the_zone_as_it_is(zone: Lab):
    status = zone.status()

    leader = zone.leader()
    members = {member["endpoint"]: member for member in status["members"]}
    assert set(members) == {zone.endpoint(address) for address in zone.addresses("a")}
    assert status["zone_name"]
    assert status["enabled"] is True
    assert status["problems"] == []
    assert members[zone.endpoint(leader)]["name"] == status["leader"]
    for address in zone.addresses("a"):
        member, raft = members[zone.endpoint(address)], zone.raft(address)
        assert member["id"] == raft["SERVER_ID"]
        assert member["state"] == ("leader" if address == leader else "follower")
        assert (member["term"], member["log_index"]) == (raft["TERM"], raft["LOG_INDEX"])
        assert (member["health"], member["lag"], member["problem"]) == ("healthy", 0, None)
        assert (member["version"], member["schema"]) == (OLD, OLD)
        assert member["generation"] == "a"
        on_machine = zone.sh(address, f"ip -o -4 address show to {zone.net}.100")
        assert member["holds_vip"] is bool(on_machine.strip()) is (address == leader)
    assert [node["name"] for node in status["nodes"]] == zone.containers()
    assert {node["state"] for node in status["nodes"]} == {"running"}
    assert status["vip_holders"] == [members[zone.endpoint(leader)]["node"]]


def test_status_is_a_table_for_people(zone: Lab):
    outcome = run(zone.command("status"))
    outcome.show("status")
    assert outcome.status == 0
    for address in zone.addresses("a"):
        assert address in outcome.out


def test_status_is_drawn_again_until_it_is_interrupted(zone: Lab, tmp_path: Path):
    said = tmp_path / "said"
    # Without "exec", some shells stay beside the command and report ^C as their own end.
    command = " ".join(["exec", *zone.command("status", "--watch")])
    with (
        said.open("wb") as out,
        subprocess.Popen(
            ["script", "-qefc", command, "/dev/null"], stdin=subprocess.PIPE, stdout=out
        ) as terminal,
    ):
        assert terminal.stdin is not None
        wait_until("a third look", lambda: said.read_bytes().count(b"healthy") >= 3 * zone.size)
        terminal.stdin.write(b"\x03")
        terminal.stdin.flush()
        assert terminal.wait(30) == 0


def logged(outcome: Outcome) -> list[tuple[str, str, str]]:
    """Time, machine and text of each line."""
    outcome.show("logs")
    assert outcome.status == 0
    lines = [line.split(None, 3) for line in outcome.out.splitlines()]
    return [(f"{day} {moment}", machine, "".join(text)) for day, moment, machine, *text in lines]


def test_logs_of_all_servers_are_in_one_order(zone: Lab):
    lines = logged(run(zone.command("logs")))
    assert {machine for _, machine, _ in lines} == set(zone.containers())
    assert [at for at, _, _ in lines] == sorted(at for at, _, _ in lines)
    one = zone.containers()[0]
    lines = logged(run(zone.command("logs", one, "--since", "1d", "--errors")))
    assert lines
    assert {machine for _, machine, _ in lines} == {one}
    assert all("][E]: " in text for _, _, text in lines)


def test_a_machine_that_does_not_answer_costs_the_logs_one_line(zone: Lab):
    first, *others = zone.containers()
    run(["podman", "exec", first, "systemctl", "stop", "ssh"])
    try:
        outcome = run(zone.command("logs"))
    finally:
        run(["podman", "exec", first, "systemctl", "start", "ssh"])
    assert {machine for _, machine, _ in logged(outcome)} == set(others)
    assert outcome.err.count("\n") == 1
    assert f"warning: no log of {first}: " in outcome.err


def test_logs_are_followed_and_nothing_stays_on_the_machines(zone: Lab):
    aloud = ["sh", "-c", 'exec "$0" "$@" >&2']
    with running([*aloud, *zone.command("logs", "--follow")]) as command:
        for name in zone.containers():
            command.wait_for_line(rf"  {re.escape(name)} ")
        # Nobody else calls this; it adds nothing to the zone's template.
        zone.call(zone.vip, "one.zone.update", 0, "", 1)
        command.wait_for_line(r"one\.zone\.update")
        command.signal(signal.SIGINT)
        assert command.finish().status == 0
    for address in zone.addresses("a"):
        wait_until("tail to end", lambda a=address: not zone.sh(a, "pgrep -x tail || true"))


def test_a_bug_report_has_the_zone_and_not_its_password(zone: Lab, tmp_path: Path):
    archive = tmp_path / "report.tar.gz"
    outcome = run(zone.command("support", "--out", str(archive)))
    outcome.show("support")
    assert outcome.status == 0
    with tarfile.open(archive) as files:
        files.extractall(tmp_path)  # noqa: S202 - our own; Debian 12's Python has no filter
    held = {path.name: path.read_text() for path in (tmp_path / "report").iterdir()}
    assert not [name for name in held if name.endswith(".error.txt")]
    assert not [name for name, text in held.items() if zone.session.partition(":")[2] in text]
    assert {row["health"] for row in json.loads(held["status.json"])["members"]} == {"healthy"}
    assert all(name in held["oned.log"] for name in zone.containers())


def test_images_lists_what_was_baked(lab: Lab):
    images = json.loads(lab.onebaton("images", "--json", capture=True))

    schemas = {image["version"]: image["schema"]["shared"] for image in images}
    assert schemas == {OLD: "6.10.0", NEW: "6.10.0", NEXT_SCHEMA: "7.0.0"}
    for image in images:
        assert image["digest"].startswith("sha256:")
        assert image["recipe_digest"].startswith("sha256:")
        there = run(["podman", "image", "inspect", "--format", "{{.Id}}", image["name"]])
        assert there.out.strip() == image["digest"].removeprefix("sha256:")


def test_plan_tells_every_step_and_changes_nothing(zone: Lab):
    outcome = run(zone.command("plan", "--json"))

    assert outcome.status == 3, outcome.err
    plan = json.loads(outcome.out)
    assert (plan["from_version"], plan["to_version"]) == (OLD, NEW)
    kinds = [step["step_id"].split(":")[0] for step in plan["steps"]]
    assert kinds.count("join") == zone.size
    assert kinds.count("retire") == zone.size
    assert kinds.count("hand-over") == 1
    assert all(step["healthy"] >= step["needed"] for step in plan["steps"])
    assert zone.containers() == [f"{zone.name}-a{i}" for i in (1, 2, 3)]


def test_destroy_asks_and_nobody_is_there_to_answer(zone: Lab):
    before = zone.containers()
    outcome = run(zone.command("destroy"))
    outcome.show("destroy without --yes and without a terminal")
    assert outcome.status == 2
    assert "--yes" in outcome.err
    for name in before:
        assert name in outcome.err
    assert zone.containers() == before
