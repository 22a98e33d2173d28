"""Which results of the checks are failures, and what is checked at all."""

from onebaton.checks.cloud.checks import (
    NOT_SHARED,
    Result,
    confirmed,
    find_failures,
    list_failures,
    make_failure,
    passed,
    without_local_files,
)
from onebaton.checks.cloud.compare import _count
from onebaton.checks.cloud.probe import REVERSE_TOTAL, choose_reverse_logins, parse_targets
from onebaton.core.model.finding import Finding

OK, DOWN = Result("ok"), Result("fail", "No route to host")
TARGETS = """\
host\tkvm1\t0\t2
host\tkvm2\t0\t3
host\tspare\t0\t4
datastore\t0\t/var/lib/one//datastores/0\t1\t
datastore\t1\t/var/lib/one//datastores/1\t0\t
datastore\t100\t/var/lib/one//datastores/100\t0\tceph1 ceph2
image\t1\t/var/lib/one//datastores/1/ab12
image\t1\thttps://example.org/ab13
image\t100\t/var/lib/one//datastores/100/ab14
hook\tbilling\tbilling.sh
"""


def items(failures: list[Finding]) -> list[str]:
    return [failure.id for failure in failures]


def test_a_host_that_is_down_today_blocks_nothing_but_fails_a_strict_check():
    old = {("hypervisor:kvm1", ""): OK, ("hypervisor:kvm2", ""): DOWN}
    new = dict.fromkeys(old, DOWN)
    assert items(find_failures("n1", new, passed(old))) == ["hypervisor:kvm1"]
    assert len(find_failures("n1", new, (), strict=True)) == 2


def test_what_is_absent_fails_only_if_it_was_there():
    new = {("hook:billing", "jq"): Result("absent", "there is no jq")}
    assert find_failures("n1", new, (), strict=True) == []
    (failure,) = find_failures("n1", new, [*new])
    assert (failure.id, failure.subjects) == ("hook:billing", ("n1", "jq"))
    (line,) = list_failures([failure])
    assert line == "hook:billing: the hook billing cannot run on n1: there is no jq"


def test_a_host_or_a_hook_that_was_deleted_since_is_no_failure():
    assert find_failures("n1", {}, [("hypervisor:kvm1", ""), ("hook:billing", "jq")]) == []


def test_a_file_must_be_missing_in_both_rounds():
    def lacking(*names: str) -> list[Finding]:
        return find_failures("n1", {}, [("datastore:1", name) for name in names])

    assert confirmed(lacking("deleted"), lacking("deleted-later")) == []
    (failure,) = confirmed(lacking("a", "b"), lacking("b", "c"))
    assert failure.evidence == "it lacks the file b and 1 more"


def test_only_the_leader_needs_the_files_on_its_own_disk():
    own, lost, shared = ("datastore:1", "a"), ("datastore:1", "b"), ("datastore:2", "c")
    leader = {own: OK, lost: DOWN, shared: OK, ("datastore:1", NOT_SHARED): Result("absent")}
    assert without_local_files(leader, leader) == {lost: DOWN, shared: OK}
    assert without_local_files(dict.fromkeys((own, lost, shared), DOWN), leader) == {shared: DOWN}


def test_many_failures_make_a_short_message():
    failures = [
        make_failure(f"hypervisor:h{n}", node, "refused") for n in range(500) for node in "ab"
    ]
    lines = [*list_failures(failures)]
    assert (len(lines), lines[-1]) == (21, "and 480 more")
    assert lines[0].endswith("(also on b)")


def test_the_database_says_what_is_checked():
    found = parse_targets(TARGETS)
    assert (list(found.hypervisors), found.disabled) == (["kvm1", "kvm2"], ("spare",))
    assert (found.monitored, found.bridges) == (("kvm1",), ("ceph1", "ceph2"))
    assert found.datastores["1"] == "/var/lib/one/datastores/1"
    assert found.images == {"1": {"ab12"}}


def test_every_cluster_has_its_turn_in_reverse_logins():
    rows = "".join(f"host\th{n}\t{n // 40}\t2\n" for n in range(500))
    targets = parse_targets(rows)
    chosen = choose_reverse_logins(targets, targets.hypervisors)
    assert len(chosen) == REVERSE_TOTAL
    assert len({targets.hypervisors[name] for name in chosen}) == 13


def test_the_remedy_for_a_datastore_fits_every_platform():
    remedy = make_failure("datastore:1", "z-b1", "it is missing").remedy
    assert "platform.volumes" in remedy
    assert "inventory.declared.mounts" in remedy


def test_a_summary_counts_the_logins_in_both_directions():
    items = ("hypervisor:kvm1", "way-back:kvm1", "way-back:kvm2")
    assert _count({(item, ""): OK for item in items}) == ["1 hypervisor", "ssh from 2 hypervisors"]
