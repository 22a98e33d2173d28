"""Which failures of the old servers block a rollback. The machines' answers are given."""

from types import SimpleNamespace

import pytest
from tests.fakes.cluster_config import cluster_config

from onebaton.checks.cloud.compare import SshCloud
from onebaton.checks.cloud.guard import Generations
from onebaton.checks.cloud.probe import Probe
from onebaton.core.errors import StepFailedError
from onebaton.core.model.finding import Verdict
from onebaton.core.model.node import SshTarget
from onebaton.core.process import Completed

NEW, *OLD = (SshTarget(name, "127.0.0.1") for name in ("new", "leader", "follower"))
#: The item, its row in the database, its script, and that script's good and bad answer.
HOOK = ("hook:h", "hook\th\t/opt/h", "local", "hook:h\t\tok\t", "hook:h\t\tfail\tmissing")
HOST = ("hypervisor:k", "host\tk\t0\t2", "logins", "k\t0\t", "k\t255\tCould not resolve hostname")
BACK = ("way-back:k", HOST[1], "reverse_login", "k\t0\t", "k\t255\tHost key verification failed.")
BRIDGE = ("bridge:k", "login\tk\t", *HOST[2:])
STORE = (
    *("datastore:9", "datastore\t9\t/d/9\t0\t", "storage"),
    *("directory\t9\tattached\t5\tyes\nfile\t9\tab", "directory\t9\town\t\tno"),
)


class Machines:
    """The item is in the new database, and fails on the machines in ``failing``."""

    def __init__(self, case, at_cut="") -> None:
        _, self.row, self.script, self.good, self.bad = case
        self.at_cut, self.failing, self.lost = at_cut, {*OLD}, set()

    def run(self, host, script, **_):
        if host in self.lost:
            raise StepFailedError("no answer")
        answers = {"reverse_login": HOST[3], "logins": HOST[3], "identity": f"set {host.name}"}
        answers["targets"] = self.row if host == NEW else self.at_cut
        answers[self.script] = self.bad if host in self.failing else self.good
        said = next(
            (text for name, text in answers.items() if f"# checks/cloud/{name}.sh" in script), ""
        )
        return Completed((), 0, said, "")

    def check(self, passed=(), accepted=(), meanwhile=lambda: None):
        """The item and server of the failures that block, and of those that only warn."""
        cloud = SshCloud(Probe(self, cluster_config()), None, accepted)
        generations = Generations(NEW, OLD, frozenset("ab"), frozenset(passed), None)
        found = cloud.check_old_servers(generations, SimpleNamespace(sleep=lambda _: meanwhile()))
        *warnings, without_leader = found.tolerated
        assert without_leader.verdict is Verdict.UNKNOWN
        return [[(one.id, one.subjects[0]) for one in some] for some in (found.failures, warnings)]


def on_both(item):
    return [(item, host.name) for host in OLD]


@pytest.mark.parametrize("case", [HOOK, HOST, BACK, BRIDGE, STORE], ids=lambda case: case[0])
def test_an_added_item_blocks_unless_it_is_accepted_or_fails_on_the_new_node_too(case):
    machines = Machines(case)
    assert machines.check() == [on_both(case[0]), []]
    assert machines.check(accepted=[case[0]]) == [[], []]
    machines.failing.add(NEW)
    assert machines.check() == [[], []]


@pytest.mark.parametrize("case", [HOOK, HOST])
def test_an_item_of_the_cut_blocks_only_where_it_is_known_to_have_worked(case):
    machines, (leader, follower) = Machines(case, at_cut=case[1]), on_both(case[0])
    assert machines.check() == [[], [leader, follower]]
    assert machines.check(passed=[(case[0], "")]) == [[leader], [follower]]


def test_a_run_checks_logins_again_only_after_users_have_added_something():
    machines, generations = Machines(HOST), Generations(NEW, OLD, frozenset(), frozenset(), None)
    cloud, clock = SshCloud(Probe(machines, cluster_config()), None, ()), SimpleNamespace(sleep=str)
    for failing in (set(), {*OLD}):
        machines.failing = failing
        assert not cloud.check_old_servers(generations, clock).failures
    machines.row += f"\n{HOOK[1]}"
    assert cloud.check_old_servers(generations, clock).failures


def test_the_old_leader_must_see_the_files_of_every_shared_datastore():
    assert Machines(STORE, at_cut=STORE[1]).check()[0] == [("datastore:9", "leader")]


def test_a_hook_with_another_command_counts_as_added():
    assert Machines(HOOK, at_cut="hook\th\t/bin/true").check()[0] == on_both("hook:h")


def test_a_key_that_the_rollback_copies_does_not_block():
    machines = Machines((*HOST[:4], "k\t255\toneadmin@k: Permission denied (publickey)."))
    assert machines.check() == [[], on_both("hypervisor:k")]


def test_a_failure_must_recur():
    machines = Machines(HOST)
    assert machines.check(meanwhile=machines.failing.clear) == [[], []]


@pytest.mark.parametrize("host", OLD)
def test_an_old_server_that_cannot_be_checked_blocks(host):
    machines = Machines(HOOK)
    machines.failing, machines.lost = set(), {host}
    assert machines.check()[0] == [(f"checks:{host.name}", host.name)]
