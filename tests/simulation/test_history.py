"""Each report says who ran it, from what, and what changed."""

import json
import os
import re

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import NEW, OLD, running_zone
from tests.tools.pipelines.runner import git

GITHUB = {"GITHUB_SERVER_URL": "https://git.example", "GITHUB_REPOSITORY": "ops/cloud"}
GITHUB |= {"GITHUB_RUN_ID": "7", "GITHUB_ACTOR": "ada", "GITHUB_SHA": "abc"}
GITLAB = {"GITLAB_USER_LOGIN": "ada", "CI_JOB_URL": "https://git.example/7", "CI_COMMIT_SHA": "abc"}


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys) -> Commands:
    for name in [*os.environ]:
        if name.startswith(("GITHUB_", "GITLAB_", "CI_", "BUILD_", "GIT_COMMIT")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    monkeypatch.delattr("onebaton.context.context.Context.initiator")  # the simulation's
    return made


def read_last(zone: Commands, *words: str) -> dict:
    zone.cluster.clock.sleep(1)
    assert not words or zone.run(*words, "--yes") == 0, zone.err
    assert zone.run("report list", "--json") == 0, zone.err
    return json.loads(zone.out)[-1]


@pytest.mark.parametrize(
    ("variables", "job"),
    [(GITHUB, "https://git.example/ops/cloud/actions/runs/7"), (GITLAB, "https://git.example/7")],
)
def test_a_job_is_named(zone: Commands, monkeypatch, variables, job):
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    expected = {"actor": "ada", "commit": "abc", "is_modified": False, "job": job}
    assert read_last(zone, "switchover")["initiator"] == expected
    for form in ("md", "html"):
        assert zone.run("report show", "last", "--format", form) == 0
        assert "Started by ada, commit abc, job " in zone.out
        assert "leader: z-a1 → z-a2" in zone.out.replace("\\", "")


def test_the_commit_and_its_edits_are_named(zone: Commands, monkeypatch):
    monkeypatch.setenv("SUDO_USER", "grace")
    git(zone.folder, "init")
    git(zone.folder, "add", "cluster.yaml")
    git(zone.folder, "commit", "--message", "Create the zone")
    initiator = read_last(zone, "park", "z-a3")["initiator"]
    assert initiator["actor"].startswith("grace@")
    assert initiator["commit"] == git(zone.folder, "rev-parse", "HEAD").strip()
    assert not initiator["is_modified"]
    zone.edit("zone:", "# edited\nzone:")
    assert read_last(zone, "unpark", "z-a3")["initiator"]["is_modified"]
    assert zone.run("report list") == 0
    assert re.search(r"-park finished after \d+\.\d s, by grace@", zone.out)
    assert "  parked: none → z-a3\n" in zone.out
    assert " with uncommitted changes\n  parked: z-a3 → none" in zone.out


def test_a_resumed_rollout_reports_the_whole_change(zone: Commands, monkeypatch):
    monkeypatch.setenv("GITLAB_USER_LOGIN", "ada")
    changes = read_last(zone, "rollout")["changes"]
    assert changes[:2] == ["version: 6.10.0 → 6.10.5", f"image: {OLD.short} → {NEW.short}"]
    zone.edit("kind: podman", "kind: podman\n  memory_mib: 8192")
    zone.killed("rollout", at="after delete_server 3")
    killed = read_last(zone)
    assert (killed["ending"], killed["initiator"]["actor"]) == ("unfinished", "ada")
    assert read_last(zone, "rollout")["changes"] == [
        "servers: z-b1, z-b2, z-b3 → z-a1, z-a2, z-a3",
        "leader: z-b1 → z-a1",
        "+ platform.memory_mib: 8192",
    ]


def test_monitoring_replaces_the_nodes_and_needs_an_image_that_can_serve_it(zone: Commands):
    assert zone.run("rollout") == 0, zone.err
    zone.edit("rollout:\n", "monitoring: {clients: [10.1.0.5]}\nrollout:\n")
    zone.refused("plan", naming="onebaton rebake")
    (image,) = zone.catalogue.find("6.10.5")
    zone.catalogue.add(image, None, {"python3-prometheus-client": "0.16"})
    assert "+ monitoring.clients: 10.1.0.5/32" in read_last(zone, "rollout")["changes"]
