"""Which entries are copied and hidden, for each combination of versions and histories."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from onebaton.localfiles.adapter import parse_usage
from onebaton.localfiles.model import Directory, Entry, Listing, Owner, Transfer, Usage
from onebaton.localfiles.rules import Comparison, list_new_history, name_conflict
from onebaton.localfiles.transfers import Link
from onebaton.model.node import SshTarget

PATH = "/var/lib/one/datastores/0"
A, B = Entry("12", "a"), Entry("12", "b")
UNUSED, NEEDED = Usage(), Usage({f"{PATH}/12": Owner("vm:12", "web", f"{PATH}/12")})


def has(entry, *earlier):
    entries = {entry.name: entry} if entry else {}
    return Directory(entries=entries, history=frozenset({*entries.values(), *earlier}))


def compare(leader, other, usage=UNUSED):
    sides = (Listing({PATH: d}, frozenset({name})) for d, name in ((leader, "fe1"), (other, "fe2")))
    return Comparison(PATH, *sides, usage)


def decide(found):
    return [*found.list_to_send()], [*found.list_to_fetch()], found.list_deleted()


@pytest.mark.parametrize(
    ("leader", "other", "sent", "fetched", "deleted"),
    [
        (has(A), has(A), [], [], []),
        (has(A), has(None), [Transfer(A, "12")], [], []),
        (has(None), has(A), [], [Transfer(A, "12")], []),
        (has(B, A), has(A), [Transfer(B, "12", "a")], [], []),
        (has(A), has(B, A), [], [Transfer(B, "12", "a")], []),
        (has(None, A), has(A), [], [], [A]),
        (has(None, A), has(B, A), [], [Transfer(B, "12")], []),
        (
            has(A),
            has(B),
            [Transfer(A, "12", "b", name_conflict(B))],
            [Transfer(B, name_conflict(B))],
            [],
        ),
    ],
)
def test_only_a_version_that_the_other_has_seen_is_replaced(leader, other, sent, fetched, deleted):
    assert decide(compare(leader, other)) == (sent, fetched, deleted)


def test_a_version_that_a_former_leader_has_set_aside_does_not_come_back_into_use():
    former = has(B, Entry(name_conflict(A), "a"))
    assert decide(compare(has(A), former, NEEDED))[1] == [Transfer(B, "12", "a", name_conflict(A))]
    # A driver may be reading it.
    assert decide(compare(has(A), former, UNUSED))[1] == [Transfer(B, name_conflict(B))]
    # The operator has exchanged them.
    assert decide(compare(has(A, B), former, NEEDED))[1] == []


def test_only_an_adopted_leader_may_have_booted_a_copy_that_is_gone():
    found, transfer = compare(has(None, A), has(B, A)), Transfer(B, "12")
    assert found.find_at_risk([transfer], is_adopted=True) == {f"{PATH}/12"}
    assert not found.find_at_risk([transfer], is_adopted=False)
    arriving = replace(found, usage=parse_usage("arriving\t12\n", ""))
    assert not arriving.find_at_risk([transfer], is_adopted=True)


def test_what_the_database_needs_never_counts_as_deleted():
    found = compare(has(None, A), has(A), NEEDED)
    assert decide(found) == ([], [Transfer(A, name_conflict(A))], [])
    spares = Directory(spares=frozenset({"12", "13"}))
    assert found.list_useless_spares(spares) == []
    assert replace(found, usage=UNUSED).list_useless_spares(spares) == ["12"]


@pytest.mark.parametrize("leader", [has(None), has(None, A), has(B, A), has(B)])
def test_the_disks_of_a_hypervisors_own_vms_are_never_touched(leader):
    assert decide(compare(leader, has(A), Usage(hosts={"fe2": frozenset({"12"})}))) == ([], [], [])
    assert compare(leader, has(A), Usage(hosts={"fe2": frozenset()})).list_misleading() == []


def test_a_follower_hides_any_vms_directory_unless_a_hypervisor_still_writes_to_it():
    assert compare(has(A), has(A)).list_misleading() == [A]
    assert compare(has(A), has(A), parse_usage("arriving\t12\n", "")).list_misleading() == []


def test_history_follows_only_the_entry_itself():
    assert list_new_history(has(B, A), has(None)) == []
    assert list_new_history(has(B, A), has(B)) == list_new_history(has(None, A), has(None)) == [A]


@pytest.mark.parametrize("now", [Entry("12", "c"), None], ids=["changed", "resumed"])
def test_history_follows_an_entry_that_was_used_right_after_its_arrival(now):
    assert list_new_history(has(B, A), has(now, B)) == [A]
    assert list_new_history(has(B, A), has(now)) == []


def test_a_directory_that_both_machines_have_mounted_is_left_alone():
    tokens = [""]

    def list_files(_host, _also=(), token=""):
        tokens.append(token)
        return Listing({PATH: replace(has(Entry("12", token)), token=tokens[-2])})

    leader, other = SshTarget("fe1", ""), SshTarget("fe2", "")
    assert Link(SimpleNamespace(list_files=list_files), leader, other, print).compare(leader) == []


def test_the_database_places_only_some_objects_on_the_front_end():
    rows = """\
datastore|0|/var/lib/one//datastores/0|kvm1
datastore|1|/var/lib/one//datastores/1|
host|localhost|4 5
image|1|bridged|/var/lib/one//datastores/0/a
image|2|local|/var/lib/one//datastores/1/b
image|3|ceph|one/one-3
vm|12|web|0|ssh
vm|13|db|0|qcow2
"""
    usage = parse_usage(rows.replace("|", "\t"), "192.0.2.1")
    assert [owner.id for owner in usage.owners.values()] == ["image:2", "vm:12"]
    assert usage.describe("/var/lib/one/datastores/1/b.snap") == "image 2 (local)"
    assert usage.hosts == {"192.0.2.1": {"4", "5"}}
