"""If its checks pass and nothing changes, a command is not refused."""

import itertools
from collections.abc import Callable
from dataclasses import dataclass

import pytest
from tests.cases import read_case
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.divergence import edit, lose_write, stop
from tests.fakes.simulated.migrations import FakeMigrations, FakeMigrator
from tests.fakes.simulated.reversal import UNSUPPORTED
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_day_two import write_oned_conf
from tests.simulation.test_rollback_cloud import lack_hook
from tests.simulation.test_workloads import ACCEPTED, BROKEN, FakeTrials

from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.guard import Findings
from onebaton.core.model.finding import Finding


@dataclass
class Site:
    zone: Commands
    cloud: FakeCloud
    trials: FakeTrials

    @property
    def follower(self) -> str:
        cluster = self.zone.cluster
        return max({server.name for server in cluster.servers.values()} - {cluster.leader.machine})

    def passes(self, *words: str) -> bool:
        self.zone.cluster.clock.sleep(2.0)
        return self.zone.run(*words) == 0


@pytest.fixture
def site(tmp_path, monkeypatch, capsys) -> Site:
    zone = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    monkeypatch.undo()
    made = Site(zone, FakeCloud(), FakeTrials())
    migrations = FakeMigrations(zone.cluster, FakeMigrator(NEXT.schema))
    ports = {"migrations": migrations, "try_workloads": made.trials, "cloud": made.cloud}
    simulate(monkeypatch, zone.cluster, {"store": zone.store, **ports})
    zone.add_image(NEXT)
    zone.edit("version: 6.10.5", "version: 7.4.0")
    zone.edit("rollout:\n", ACCEPTED)
    return made


def lack_file(site: Site) -> None:
    site.cloud.lacking = [make_failure("reference:/etc/motd.guest", "z-b1", "a template needs it")]
    site.cloud.before = Findings((*site.cloud.lacking,))


def use_new_feature(site: Site) -> None:
    for server in site.zone.cluster.servers.values():
        site.zone.cluster.machines[server.name].database.tables["vm_pool"] = {"7": UNSUPPORTED}


def fill_disk(site: Site, name: str) -> None:
    site.zone.cluster.machines[name].disk_free_bytes = 0


def switch_off(site: Site, name: str) -> None:
    site.zone.cluster.guarded = False
    site.zone.cluster.switch_off(name)


Trouble = Callable[[Site], object]
OF_THE_ZONE: dict[str, Trouble] = {
    "nothing": lambda _site: None,
    "edit": lambda site: edit(site.zone.cluster, site.follower),
    "skipped write": lambda site: lose_write(site.zone.cluster, site.follower),
    "stopped server": lambda site: stop(site.zone.cluster, site.follower),
    "parked server": lambda site: site.passes("park", site.follower),
    "full disk": lambda site: fill_disk(site, site.follower),
    "lost machine": lambda site: switch_off(site, site.follower),
}
BEFORE_THE_CUT: dict[str, Trouble] = {
    "nothing": OF_THE_ZONE["nothing"],
    "missing file": lack_file,
    "broken service": lambda site: site.trials.objects.update(wiki=BROKEN),
    "lost rows": lambda site: site.zone.edit("[document_pool]", "[]"),
    "syntax error": lambda site: write_oned_conf(site.zone, "LOG = ["),
    "setting": lambda site: write_oned_conf(site.zone, "MAX_CONN = 9"),
}
AFTER_THE_CUT: dict[str, Trouble] = {
    "nothing": OF_THE_ZONE["nothing"],
    "new feature": use_new_feature,
    "failed proof": lambda site: site.zone.cluster.reversal.disproved.append(Finding(*"abcd")),
    "missing hook": lambda site: setattr(site.cloud, "on_old", lack_hook),
    "full old disk": lambda site: fill_disk(site, "z-a3"),
    "lost old machine": lambda site: switch_off(site, "z-a3"),
}


@pytest.mark.parametrize(("first", "second"), [*itertools.product(OF_THE_ZONE, BEFORE_THE_CUT)])
def test_a_rollout_follows_rehearse_and_doctor(site: Site, first, second):
    OF_THE_ZONE[first](site)
    BEFORE_THE_CUT[second](site)
    is_checked = site.passes("rehearse") and site.passes("doctor")
    assert is_checked or (first, second) != ("nothing", "nothing"), site.zone.out
    assert not is_checked or site.passes("rollout"), site.zone.err


@pytest.mark.parametrize(("first", "second"), [*itertools.product(OF_THE_ZONE, AFTER_THE_CUT)])
def test_a_rollback_follows_its_check(site: Site, first, second):
    assert all(map(site.passes, ("rehearse", "rollout"))), site.zone.err
    OF_THE_ZONE[first](site)
    AFTER_THE_CUT[second](site)
    assert site.passes("rollback", "--check") == site.passes("rollback", "--yes"), site.zone.err


def test_doctor_is_refused_where_the_plan_is(site: Site):
    assert site.passes("rehearse")
    write_oned_conf(site.zone, "LOG = [")
    assert not site.passes("doctor")
    assert "oned.conf" in site.zone.out + site.zone.err


def test_a_finished_rollout_does_not_advise_a_rehearsal(site: Site):
    site.zone.edit("version: 7.4.0", "version: 6.10.5")
    site.zone.run("plan")
    assert "onebaton rehearse" in site.zone.out
    assert site.passes("rollout")
    assert "onebaton rehearse" not in site.zone.out.rpartition("done in")[2]


def test_the_rehearsal_names_what_will_refuse_the_rollout(site: Site):
    site.cloud.objects = read_case("access-port-becomes-trunk/cloud.xml")
    assert site.passes("rehearse")
    report = " ".join(site.zone.out.split())
    assert "a rollout will be refused: with OpenNebula 7.4.0" in report
    assert "fault:ovs-access-port-becomes-trunk" in report
