"""The operator's jobs are on the generation that leads, and never on two."""

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import commands, die, simulate
from tests.fakes.simulated.tool import running_zone
from tests.fakes.simulated.upkeep import SimulatedJobs

from onebaton.core.errors import UnavailableError

OLD, NEW = ({f"z-{slot}{number}" for number in (1, 2, 3)} for slot in "ab")


@pytest.fixture
def jobs() -> SimulatedJobs:
    return SimulatedJobs([OLD])


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, jobs):
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    simulate(monkeypatch, made.cluster, {"store": made.store, "jobs": jobs})
    yield made
    assert not any(runners & OLD and runners & NEW for runners in jobs.history)


def fail(*_):
    raise UnavailableError("no answer")


@pytest.mark.parametrize(("command", "runners"), [(["rollout"], NEW), (["abort", "--yes"], OLD)])
def test_joined_nodes_run_no_jobs_until_one_of_them_leads(zone, jobs, command, runners):
    assert (zone.run("rollout", "--until", "joined"), jobs.history[-1]) == (0, OLD)
    assert (zone.run(*command), jobs.history[-1]) == (0, runners)


def test_a_run_that_dies_in_the_move_is_resumed(zone, jobs):
    start = jobs.start
    jobs.start = lambda host: die() if host.name in NEW else start(host)
    zone.killed("rollout")
    del jobs.start
    assert (zone.run("rollout"), jobs.history[-1]) == (0, NEW)


def test_jobs_that_do_not_start_fail_the_run_once_the_zone_is_complete(zone, jobs):
    jobs.start = fail
    assert (zone.run("rollout"), {*zone.cluster.machines}) == (1, NEW)
    assert "onebaton recover" in zone.err
    del jobs.start
    assert (zone.run("recover"), jobs.history[-1]) == (0, NEW)
