"""A change of the repository replaces the nodes, and the state can be recovered from them."""

import json
import re
import shutil
from dataclasses import replace

import pytest
from tests.fakes.configurations import FakeConfigurations
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import nobody_looks
from tests.fakes.simulated.commands import Commands, commands, die
from tests.fakes.simulated.tool import NEW, Tool, assert_rolled, running_zone

from onebaton.core.config.load import load
from onebaton.machines.image.inputs import list_inputs

PODMAN, MORE_MEMORY = "kind: podman", "kind: podman\n  memory_mib: 8192"
LATER = "2099-01-01T00:00:00Z"
each_strategy = pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])


@pytest.fixture
def strategy() -> str:
    return "surge"


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, strategy) -> Commands:
    cluster = running_zone(desired(3, strategy))
    made = commands(tmp_path, cluster, monkeypatch, capsys, strategy=strategy)
    assert made.run("rollout") == 0, made.err
    cluster.elections.clear()
    return made


def list_instances(zone: Commands) -> set[str]:
    return {node.instance for node in zone.cluster.platform.nodes()}


def list_changes(zone: Commands) -> list[str]:
    status = zone.run("plan", "--json")
    assert status in (0, 3), zone.err
    changes = json.loads(zone.out)["changes"]
    assert bool(status) == bool(changes)
    return changes


def require_replaced(zone: Commands) -> None:
    before, elections = list_instances(zone), len(zone.cluster.elections)
    assert zone.run("rollout") == 0, zone.err
    assert list_instances(zone).isdisjoint(before)
    assert (len(zone.cluster.elections), list_changes(zone)) == (elections + 1, [])


def write_oned_conf(zone: Commands, text: str) -> None:
    (directory := zone.folder / "opennebula/etc/one").mkdir(parents=True, exist_ok=True)
    (directory / "oned.conf").write_text(text)


def revert_settings(zone: Commands) -> None:
    shutil.rmtree(zone.folder / "opennebula")


def lose_state(zone: Commands) -> None:
    for key in [*zone.store.keys("")]:
        zone.store.delete(key)


@each_strategy
def test_a_setting_and_its_revert_replace_the_nodes_with_one_failover_each(zone: Commands):
    zone.edit(PODMAN, MORE_MEMORY)
    assert list_changes(zone) == ["+ platform.memory_mib: 8192"]
    require_replaced(zone)
    zone.edit(MORE_MEMORY, PODMAN)
    assert list_changes(zone) == ["- platform.memory_mib: 8192"]
    require_replaced(zone)
    assert_rolled(zone.cluster, desired(3))


@each_strategy
def test_killed_at_every_change_of_the_platform_it_resumes(zone: Commands):
    zone.edit(PODMAN, MORE_MEMORY)
    before, seen = list_instances(zone), set()

    def point(what: str) -> None:
        if what not in seen and re.search("(create|destroy).* z-", what):
            seen.add(what)
            die()

    zone.cluster.at_point = point
    while True:
        try:
            assert zone.run("rollout") == 0, zone.err
            break
        except DiedError:
            zone.capture.readouterr()
    zone.cluster.at_point = nobody_looks
    assert len(seen) >= 2
    assert list_instances(zone).isdisjoint(before)
    assert (len(zone.cluster.elections), list_changes(zone)) == (1, [])


@pytest.mark.parametrize(
    "section", ["", "configuration: {}\n", "configuration: {directory: ./opennebula/}\n"]
)
def test_the_first_setting_and_its_revert_are_ordinary_rolls(zone: Commands, section):
    zone.edit("ssh:", f"{section}ssh:")
    assert list_changes(zone) == []
    write_oned_conf(zone, "A = 1\n")
    assert list_changes(zone) == ["+ /etc/one/oned.conf: A = 1"]
    require_replaced(zone)
    revert_settings(zone)
    assert list_changes(zone) == ["- /etc/one/oned.conf: A = 1"]
    require_replaced(zone)
    # With None instead, a new node would keep what its source has.
    records = json.loads(zone.store.read("definitions.json"))["note"]
    assert {record["overlay"] for record in records} == {""}


@pytest.mark.parametrize("name", ["openebula", "../opennebula"])
def test_a_mistyped_directory_takes_no_setting_away(zone: Commands, name):
    write_oned_conf(zone, "A = 1\n")
    require_replaced(zone)
    zone.edit("ssh:", f"configuration: {{directory: {name}}}\nssh:")
    assert zone.run("rollout") == 78
    assert ("no directory" in zone.err, "--fetch" in zone.err) == (True, False)


@pytest.mark.parametrize("is_link", [False, True])
def test_another_directory_of_that_name_is_refused(zone: Commands, is_link):
    place, before = zone.folder / "opennebula", list_instances(zone)
    if is_link:
        place.symlink_to("unmounted")
    else:
        place.mkdir()
        (place / "main.tf").touch()
    assert (zone.run("rollout"), list_instances(zone)) == (78, before)
    assert "configuration.directory" in zone.err


def test_the_review_shows_a_file_and_covers_it(zone: Commands):
    write_oned_conf(zone, "MAC_PREFIX = 02:4e\nPASSWD = hunter2\n")
    plan = zone.planned("--markdown", "-")
    assert ("02:4e" in zone.out, "hunter2" in zone.out + json.dumps(plan)) == (True, False)
    write_oned_conf(zone, "MAC_PREFIX = 02:4f\n")
    zone.refused("rollout", "--plan", str(zone.plan), naming="configuration.files")


def test_drift_shows_the_changed_values_but_no_secret(zone: Commands, monkeypatch):
    monkeypatch.setattr("onebaton.usecases.drift.Configurations", lambda *_: FakeConfigurations({}))
    zone.edit(PODMAN, MORE_MEMORY)
    write_oned_conf(zone, "MAC_PREFIX = 02:4e\nPASSWD = hunter2\n")
    assert zone.run("drift", "--json") == 3, zone.err
    rows = json.loads(zone.out)["rows"]
    assert [row["expected"] for row in rows if row["area"] == "repository"] == [
        "platform.memory_mib: 8192",
        "/etc/one/oned.conf: MAC_PREFIX = 02:4e, (a line that may hold a secret)",
    ]


def test_a_syntax_error_blocks_the_rollout_but_no_repair(zone: Commands):
    write_oned_conf(zone, "A = 1\nLOG = [ 3 ]\n")
    before = list_instances(zone)
    assert zone.run("rollout") != 0
    assert ("oned.conf:2:" in "".join(zone.err.split()), list_instances(zone)) == (True, before)
    assert zone.run("replace", "z-b2", "--yes") == 0, zone.err


def test_nodes_that_have_not_joined_follow_a_correction_and_a_revert(zone: Commands):
    before = list_instances(zone)
    write_oned_conf(zone, "A = 1\n")
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    first = list_instances(zone)
    write_oned_conf(zone, "A = 2\n")
    assert zone.run("rollout", "--until", "provisioned") == 0, zone.err
    assert list_instances(zone) & first == before
    revert_settings(zone)
    assert zone.run("rollout") == 0, zone.err
    assert (list_instances(zone), zone.cluster.elections) == (before, [])


@pytest.mark.parametrize("strategy", ["surge", "swap"])
def test_a_reverted_change_that_has_joined_never_leads(zone: Commands):
    write_oned_conf(zone, "A = 1\n")
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    revert_settings(zone)
    zone.refused("rollout", naming="onebaton abort")
    assert zone.run("abort", "--yes") == 0, zone.err
    assert (list_changes(zone), zone.cluster.elections) == ([], [])


def test_a_further_host_name_reaches_joined_nodes_in_place(zone: Commands):
    zone.edit(PODMAN, MORE_MEMORY)
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    zone.edit("ssh:", "inventory: {declared: {hosts: [10.0.0.33 kvm3]}}\nssh:")
    assert zone.run("rollout") == 0, zone.err
    assert (len(zone.cluster.elections), list_changes(zone)) == (1, [])


def test_a_replacement_with_other_settings_is_noticed(zone: Commands):
    zone.edit(PODMAN, MORE_MEMORY)
    assert zone.run("replace", "z-b2", "--yes") == 0, zone.err
    zone.edit(MORE_MEMORY, PODMAN)
    assert list_changes(zone) == ["- platform.memory_mib: 8192"]
    require_replaced(zone)


def test_nodes_without_a_record_are_up_to_date(zone: Commands):
    zone.store.delete("definitions.json")
    before = list_instances(zone)
    assert (list_changes(zone), zone.run("rollout"), list_instances(zone)) == ([], 0, before)
    zone.edit(PODMAN, MORE_MEMORY)
    require_replaced(zone)


def test_a_baked_item_needs_a_bake_and_its_revert_the_former_image(zone: Commands):
    zone.catalogue.add_inputs(NEW, list_inputs(load(zone.config)))
    zone.edit("ssh:", "inventory: {baked: [package:jq]}\nssh:")
    zone.refused("plan", naming="A bake is needed")
    later = replace(NEW, name="later", digest="sha256:later", built_at=LATER)
    zone.add_image(later)
    zone.catalogue.add_inputs(later, list_inputs(load(zone.config)))
    assert list_changes(zone) == ["+ inventory.baked: package:jq"]
    require_replaced(zone)
    zone.edit("package:jq", "")
    assert list_changes(zone) == ["- inventory.baked: package:jq"]


def test_a_lost_state_is_recovered_from_the_nodes(zone: Commands):
    write_oned_conf(zone, "A = 1\n")
    require_replaced(zone)
    lose_state(zone)
    assert (list_changes(zone), "recovered the state from" in zone.err) == ([], True)
    lose_state(zone)
    assert zone.run("replace", "z-a2", "--yes") == 0, zone.err
    assert list_changes(zone) == []


def test_an_old_copy_of_the_state_gives_way_and_is_kept(zone: Commands):
    old = {key: zone.store.read(key) for key in zone.store.keys("")}
    write_oned_conf(zone, "A = 1\n")
    require_replaced(zone)
    lose_state(zone)
    for key, content in old.items():
        zone.store.write(key, content)
    assert list_changes(zone) == []
    assert old["definitions.json"] in map(zone.store.read, zone.store.keys("superseded/"))


@pytest.mark.parametrize("is_adopted", [True, False])
def test_a_newer_image_waits_for_finalize_only_without_free_addresses(is_adopted):
    goal = cutover.goal_of()
    tool = Tool(cluster := cutover.zone(goal, own=not is_adopted), goal)
    tool.roll()
    cluster.take_in(replace(goal.image, name="later", digest="sha256:later", built_at=LATER))
    assert any(step.startswith("hand-over") for step in tool.roll()) == is_adopted
    assert ({node.spec.image for node in cluster.platform.nodes()} == {"later"}) == is_adopted
    tool.rollback()
    cutover.assert_served_by_the_old(cluster)
