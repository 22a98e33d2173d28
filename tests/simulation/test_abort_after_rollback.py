"""``abort`` removes the nodes that a rollback has left, whatever the repository names by now."""

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.cutover import NEXT, assert_served_by_the_old
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_plans import carry_out, rehearse


@pytest.fixture(params=["own", "adopted"])
def zone(tmp_path, monkeypatch, capsys, request) -> Commands:
    cluster = running_zone(desired(3), own=request.param == "own")
    made = commands(tmp_path, cluster, monkeypatch, capsys)
    made.add_image(NEXT)
    made.edit("version: 6.10.5", "version: 7.4.0")
    made.edit("rollout:\n", "accept_loss: {7.4.0: [document_pool]}\nrollout:\n")
    rehearse(made)
    assert made.run("rollout") == 0, made.err
    return made


def list_digests(zone: Commands) -> list[str]:
    return [node.spec.image_digest for node in zone.cluster.platform.nodes()]


@pytest.mark.parametrize("version", ["6.10.0", "7.4.0", "7.2.0"])
@pytest.mark.parametrize("lock", [None, ""], ids=["unlocked", "a lock without the image"])
def test_the_new_nodes_go_and_the_old_servers_stay(zone: Commands, version, lock):
    old = [digest for digest in list_digests(zone) if digest != NEXT.digest]
    assert zone.run("rollback", "--yes") == 0, zone.err
    zone.edit("version: 7.4.0", f"version: {version}")
    if lock is not None:
        zone.config.with_suffix(".lock").write_text("format = 1\n[images]\n")
    assert zone.run("abort", "--yes") == 0, zone.err
    assert list_digests(zone) == old
    assert_served_by_the_old(zone.cluster)


def test_before_the_rollback_both_generations_stay(zone: Commands):
    before = list_digests(zone)
    zone.edit("version: 7.4.0", "version: 6.10.0")
    zone.run("abort", "--yes")
    assert list_digests(zone) == before


def test_a_rollback_by_a_revert_has_no_stages_and_is_cleared_away(zone: Commands):
    zone.edit("version: 7.4.0", "version: 6.10.0")
    zone.planned()
    assert zone.run(*carry_out(zone), "--until", "provisioned") == 2
    assert zone.run(*carry_out(zone)) == 0, zone.err
    assert "onebaton abort" in zone.out
    assert zone.run("abort", "--yes") == 0, zone.err
    assert NEXT.digest not in list_digests(zone)
