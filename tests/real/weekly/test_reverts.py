"""The weekly routine on podman hosts: a commit, `make bake && make rollout`, and `git revert`.

Clients write during each rollout. After it, every server has every write, and a new VM starts.
"""

from collections.abc import Iterator

import pytest
from tests.real.administrator import CHANGES
from tests.real.cloud import CANARY
from tests.real.conftest import FIGURES
from tests.real.lab import LOGS
from tests.real.packages import LATEST, Packages
from tests.real.weekly.team import PATCH, Team, found_zone, weekly_lab
from tests.tools.pipelines.runner import git

pytestmark = pytest.mark.timeout(3600)
EXPORTER = "prometheus-node-exporter"


@pytest.fixture(scope="module")
def team(packages: Packages, pytestconfig: pytest.Config) -> Iterator[Team]:
    with weekly_lab(packages, LOGS / "test_reverts") as administrator:
        yield found_zone(administrator, pytestconfig.stash.setdefault(FIGURES, []))


def on_nodes(team: Team, script: str) -> set[str]:
    return {team.estate.sh(node, script).strip() for node in team.estate.addresses(team.generation)}


def list_images(team: Team) -> set[str]:
    return {node["image"] for node in team.estate.status()["nodes"]}


def commit_and_deploy(team: Team, what: str, version: str = LATEST) -> None:
    """The lock file is part of the commit."""
    team.make("bake")
    team.commit(what)
    team.deploy(what, version)
    require_settled(team)


def revert_and_deploy(team: Team, what: str, images: set[str]) -> None:
    baked = team.administrator.onebaton("images", "list", "--json").out
    team.revert()
    team.deploy(f"revert of {what}", LATEST)
    assert list_images(team) == images
    assert team.administrator.onebaton("images", "list", "--json").out == baked
    require_settled(team)


def require_settled(team: Team) -> None:
    assert not git(team.estate.folder, "status", "--porcelain")
    team.make("plan")


def test_a_patch_release(team: Team):
    """The hypervisor gets the newer packages, and keeps them."""
    images, hypervisor = list_images(team), team.estate.hypervisor
    with team.administrator.edit() as settings:
        settings.update(hypervisors={"upgrade": True}, verify={"template": CANARY})
        del settings["rollout"]
    team.commit("Upgrade the hypervisors too")
    team.administrator.choose_release(PATCH)
    commit_and_deploy(team, "patch release", PATCH)
    team.zone.cloud.require_drivers(PATCH)
    revert_and_deploy(team, "patch release", images)
    team.zone.cloud.require_drivers(LATEST)
    installed = "dpkg-query -Wf '${source:Upstream-Version}' opennebula-node-kvm"
    assert team.estate.sh(hypervisor, installed) == PATCH


def test_a_package_with_a_service(team: Team):
    images, listening = list_images(team), "ss -Hltn sport = 9100 | wc -l"
    with team.administrator.edit() as settings:
        settings["inventory"]["baked"] = [f"package:{EXPORTER}"]
    commit_and_deploy(team, "package")
    assert on_nodes(team, listening) == {"1"}
    revert_and_deploy(team, "package", images)
    assert on_nodes(team, listening) == {"0"}


def test_the_first_setting(team: Team):
    images, default = list_images(team), team.read_setting()
    team.add_setting(601)
    commit_and_deploy(team, "setting")
    assert team.read_setting() == "601" != default
    revert_and_deploy(team, "setting", images)
    assert not (team.estate.folder / "opennebula").exists()
    assert team.read_setting() == default


def test_a_rebake(team: Team):
    images, installed = list_images(team), "dpkg-query -Wf '${Version}' weekly-update"
    before = on_nodes(team, installed)
    team.administrator.onebaton("rebake", status=CHANGES)
    commit_and_deploy(team, "rebake")
    (newer,) = on_nodes(team, installed) - before
    assert f'+weekly-update = "{newer}"' in git(team.estate.folder, "show")
    revert_and_deploy(team, "rebake", images)
    assert on_nodes(team, installed) == before
    team.administrator.onebaton("verify")
