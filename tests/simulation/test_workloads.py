"""Where the effects on VMs and services appear, and what they refuse."""

import json
import re
from dataclasses import dataclass, field, replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT, assert_served_by_the_old
from tests.fakes.simulated.migrations import FakeMigrations, FakeMigrator
from tests.fakes.simulated.tool import running_zone

from onebaton.core.views import EffectRow, WorkloadsView

CHIPSET = EffectRow(
    "workload:chipset", "212 VMs would boot with another chipset", "ledger", "Keep it.", 212, False
)
BROKEN = EffectRow("workload:deploy-1", "1 service would fail to deploy", "wiki", "Fix.", 1, True)
ACCEPTED = "accept_loss: {7.4.0: [document_pool]}\nrollout:\n"


@dataclass
class FakeTrials:
    """``objects`` has the effect of each object, by its digest."""

    objects: dict[str, EffectRow | None] = field(default_factory=lambda: {"plain": None})
    is_upgrade: bool = True
    tried: list[list[str]] = field(default_factory=list)

    def __call__(self, _server, _node, _replica, known) -> WorkloadsView:
        new = {name: effect for name, effect in self.objects.items() if name not in known}
        self.tried.append([*new])
        effects = tuple(filter(None, new.values()))
        return WorkloadsView(effects=effects, tried=(*new,), is_upgrade=self.is_upgrade)


@pytest.fixture
def trials() -> FakeTrials:
    return FakeTrials()


@pytest.fixture
def running(tmp_path, monkeypatch, capsys, trials) -> Commands:
    made = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    monkeypatch.undo()
    migrations = FakeMigrations(made.cluster, FakeMigrator(NEXT.schema))
    ports = {"store": made.store, "migrations": migrations, "try_workloads": trials}
    simulate(monkeypatch, made.cluster, ports)
    return made


@pytest.fixture
def zone(running: Commands) -> Commands:
    running.add_image(NEXT)
    running.edit("version: 6.10.5", "version: 7.4.0")
    running.edit("rollout:\n", ACCEPTED)
    return running


def test_an_effect_refuses_the_upgrade_until_it_is_accepted(zone: Commands, trials, tmp_path):
    trials.objects["ledger"] = CHIPSET
    for command in ("rehearse", "plan", "rollout"):
        zone.refused(command, naming=CHIPSET.what)
    lines = re.search(r"^accept_loss:\n( .*\n)+", zone.err, re.MULTILINE)[0]
    zone.edit(ACCEPTED, f"{lines}rollout:\n")

    comment = tmp_path / "plan.md"
    assert zone.run("plan", "--markdown", str(comment), "--json") == 3, zone.err
    assert f"{CHIPSET.what}: ledger" in json.loads(zone.out)["warnings"]
    assert CHIPSET.what in comment.read_text()
    assert zone.run("rollout") == 0, zone.err
    pages = [key for key in zone.store.keys("") if key.endswith("rollout.html")]
    assert CHIPSET.what in zone.store.read(pages[-1]).decode()


@pytest.mark.parametrize("method", ["stand-by", "offline"])
def test_an_object_from_after_the_rehearsal_is_tried_before_the_cut(zone: Commands, trials, method):
    assert zone.run("rehearse") == 0, zone.err
    trials.objects["wiki"] = BROKEN
    assert zone.run("rollout", "--cut", method) == 4
    assert BROKEN.id in zone.err
    assert_served_by_the_old(zone.cluster)
    assert trials.tried == [["plain"], ["wiki"]]
    del trials.objects["wiki"]
    assert zone.run("rollout", "--cut", method) == 0, zone.err


def test_a_pipeline_rehearses_again_after_a_refusal_only(zone: Commands, trials):
    trials.objects["wiki"] = BROKEN
    zone.refused("plan", "--rehearse", naming=BROKEN.what)
    del trials.objects["wiki"]
    assert [zone.run("plan", "--rehearse") for _ in range(2)] == [3, 3]
    assert len(trials.tried) == 2


def test_a_changed_default_shows_its_vms_and_refuses_nothing(running: Commands, trials, tmp_path):
    trials.objects["ledger"], trials.is_upgrade = CHIPSET, False
    file = tmp_path / "opennebula/etc/one/vmm_exec/vmm_exec_kvm.conf"
    file.parent.mkdir(parents=True)
    file.write_text('OS = [ MACHINE = "q35" ]\n')
    running.edit("rollout:\n", f"configuration: {{directory: {tmp_path}/opennebula}}\nrollout:\n")
    assert running.run("plan") == 3
    assert "onebaton rehearse" in " ".join(running.out.split())
    assert running.run("plan", "--rehearse") == 3, running.err
    assert CHIPSET.what in running.out

    trials.objects["ledger"] = replace(CHIPSET, what="212 VMs would get less memory")
    file.write_text('OS = [ MACHINE = "pc" ]\n')
    assert running.run("plan") == 3
    assert CHIPSET.what not in running.out
    assert running.run("plan", "--rehearse") == 3
    assert "less memory" in running.out
