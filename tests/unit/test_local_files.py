"""Which version of an entry is used, hidden, kept and removed."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from onebaton.core.errors import UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.zone.localfiles.model import Copy, Directory, Entry, Listing, Owner
from onebaton.zone.localfiles.parsing import parse_moves, parse_usage
from onebaton.zone.localfiles.rules import Survey
from onebaton.zone.localfiles.transfers import Comparison
from onebaton.zone.localfiles.usage import Move, Usage

PATH = "/var/lib/one/datastores/0"
LEADER, NODE, ADOPTED = SshTarget("a1", "", "1"), SshTarget("a2", "", "2"), SshTarget("fe", "")
MOVE = Move(left=100, begin=200, end=210)
OLD, LAST = Entry("12", "old", 0, 50, 45), Entry("12", "last", 0, 205, 190)
VM, IMAGE = Owner("vm:12", "web", f"{PATH}/12"), Owner("image:3", "data", f"{PATH}/abc")
UNDEPLOYED = Usage({VM.path: VM}, vms={"12": "web"}, systems=frozenset({PATH}), moves={VM.id: MOVE})
RUNNING = replace(UNDEPLOYED, owners={}, hosts={"kvm1": frozenset({"12"})})
FAILED_RESUME = replace(UNDEPLOYED, hosts=RUNNING.hosts)
SAVED = Usage({IMAGE.path: IMAGE}, moves={IMAGE.id: MOVE})


def has(*entries, superseded=(), **more):
    return Directory(
        entries={entry.name: entry for entry in entries if not entry.is_hidden},
        hidden=tuple(entry for entry in entries if entry.is_hidden),
        superseded={(entry.name, entry.version): entry.written for entry in superseded},
        **more,
    )


def hidden(entry):
    return replace(entry, place=".onebaton/copies/1")


def survey(usage, leader, other, host=NODE, **more):
    sides = {LEADER: leader, host: other}
    listings = {h: Listing(h, {PATH: one}, frozenset({h.name})) for h, one in sides.items()}
    return Survey(LEADER, listings, usage, own=frozenset({PATH}), **more)


def versions(copies):
    return [copy.entry.version for copy in copies]


@pytest.mark.parametrize(
    ("written", "modified", "as_vm", "as_image"),
    [
        pytest.param(205, 190, True, True, id="the move's result"),
        pytest.param(205, 5, True, True, id="not written to, or the hypervisor's clock is behind"),
        pytest.param(50, 45, False, False, id="an earlier move's result"),
        pytest.param(50, 900, False, False, id="the same, and the hypervisor's clock is ahead"),
        pytest.param(150, 45, False, False, id="an earlier version, copied while the VM ran"),
        pytest.param(900, 45, False, False, id="an earlier version, copied later"),
        pytest.param(900, 190, True, True, id="the last version, copied by hand"),
        pytest.param(190, 190, True, False, id="the front-end is the hypervisor"),
        pytest.param(0, 190, False, False, id="a spare of 0.3.0, which may be incomplete"),
    ],
)
def test_the_last_move_says_which_copy_is_current(written, modified, as_vm, as_image):
    vm, image = (Copy(NODE, PATH, Entry(n, "v", 0, written, modified)) for n in ("12", "abc"))
    assert (UNDEPLOYED.is_current(vm), SAVED.is_current(image)) == (as_vm, as_image)


@pytest.mark.parametrize(
    ("usage", "leader", "other", "outdated", "used"),
    [
        (UNDEPLOYED, has(), has(hidden(OLD), LAST), [], ["last"]),
        (UNDEPLOYED, has(), has(OLD), [], []),
        (UNDEPLOYED, has(OLD), has(), ["old"], []),
        (UNDEPLOYED, has(LAST), has(OLD), [], []),
        (UNDEPLOYED, has(superseded=[LAST]), has(LAST), [], []),
        (FAILED_RESUME, has(LAST), has(), [], []),
        (RUNNING, has(), has(LAST), [], []),
        (RUNNING, has(LAST), has(), ["last"], []),
        (RUNNING, has(LAST, is_own=False), has(), [], []),
        (replace(RUNNING, moving={VM.path: VM}), has(OLD), has(LAST), [], []),
    ],
)
def test_the_leader_uses_only_what_is_current_and_needed(usage, leader, other, outdated, used):
    found = survey(usage, leader, other)
    assert (versions(found.list_outdated()), versions(found.list_to_use())) == (outdated, used)


@pytest.mark.parametrize(
    ("usage", "leader", "is_removed"),
    [
        pytest.param(UNDEPLOYED, has(LAST, hidden(OLD), superseded=[OLD]), True, id="derived"),
        pytest.param(RUNNING, has(hidden(OLD), superseded=[OLD]), True, id="resumed"),
        pytest.param(UNDEPLOYED, has(LAST, hidden(OLD)), False, id="only older"),
        pytest.param(UNDEPLOYED, has(hidden(OLD), superseded=[OLD]), False, id="all that is left"),
        pytest.param(RUNNING, has(hidden(OLD), former={("12", "old")}), False, id="by 0.3.0"),
        pytest.param(Usage(), has(hidden(OLD), former={("12", "old")}), True, id="no guest's"),
        pytest.param(
            RUNNING,
            has(hidden(replace(OLD, written=205)), superseded=[OLD]),
            False,
            id="written again",
        ),
    ],
)
def test_a_version_is_either_superseded_or_set_aside(usage, leader, is_removed):
    found = survey(usage, leader, has())
    fates = versions(found.list_removable()), versions(found.list_set_aside())
    assert fates == ((["old"], []) if is_removed else ([], ["old"]))


def test_an_image_without_proof_stays_in_use_only_if_no_later_one_can_exist():
    old, last = replace(OLD, name="abc"), replace(LAST, name="abc")
    alone = survey(SAVED, has(old), has())
    assert (alone.list_outdated(), versions(alone.list_unproven())) == ([], ["old"])
    unread = survey(SAVED, has(old), has(), unread={ADOPTED: UnavailableError("down")})
    for found in (unread, survey(SAVED, has(old), has(last))):
        assert (versions(found.list_outdated()), [*found.list_unproven()]) == (["old"], [])


def test_the_disks_of_a_hypervisors_own_vms_are_never_touched():
    deployed = replace(RUNNING, hosts={"fe": frozenset({"12"})})
    found = survey(deployed, has(superseded=[LAST]), has(LAST), ADOPTED)
    assert found.unused == Comparison(*found.listings.values(), deployed).theirs == {}
    idle = replace(UNDEPLOYED, hosts={"fe": frozenset()})
    assert survey(idle, has(LAST), has(LAST), ADOPTED).list_misleading() == []
    # The database knows that hypervisor by another name.
    assert survey(RUNNING, has(), has(replace(LAST, written=900)), ADOPTED).unused == {}


@pytest.mark.parametrize("host", [NODE, ADOPTED])
def test_a_follower_hides_a_vms_directory_unless_a_hypervisor_still_writes_to_it(host):
    assert versions(survey(UNDEPLOYED, has(LAST), has(LAST), host).list_misleading()) == ["last"]
    arriving = replace(RUNNING, arriving=frozenset({"12"}))
    assert survey(arriving, has(), has(LAST), host).list_misleading() == []
    assert survey(UNDEPLOYED, has(), has(LAST), host, kept={host}).list_misleading() == []


def test_an_adopted_machine_keeps_files_that_the_database_does_not_know():
    assert survey(Usage(), has(), has(OLD), ADOPTED).unused == {}


def test_a_directory_that_both_machines_have_mounted_is_left_alone():
    tokens = [""]

    def list_files(host, token="", **_):
        tokens.append(token)
        return Listing(host, {PATH: has(Entry("12", token), token=tokens[-2])})

    found = Comparison.read(SimpleNamespace(list_files=list_files), LEADER, NODE, leader=LEADER)
    assert found.ours == found.theirs == {}


def test_the_database_places_only_some_objects_on_the_front_end():
    rows = """\
datastore|0|/var/lib/one//datastores/0|kvm1|1|ssh
datastore|1|/var/lib/one//datastores/1||0|ssh
datastore|2|/var/lib/one//datastores/2||1|qcow2
host|localhost|4 5
image|1|bridged|0|/var/lib/one//datastores/0/a
image|2|local|1|/var/lib/one//datastores/1/b
image|3|ceph|1|one/one-3
persistent|/taken|12
persistent|/waiting|14
existing|12|web|1|0
existing|14|new|1|0
vm|12|web|0|ssh
vm|13|db|2|qcow2
"""
    usage = parse_usage(rows.replace("|", "\t"), "192.0.2.1")
    assert [owner.id for owner in usage.owners.values()] == ["image:2", "vm:12"]
    assert (usage.systems, usage.attached) == ({PATH}, {"/taken"})
    assert usage.hosts == {"192.0.2.1": {"4", "5"}}


@pytest.mark.parametrize(
    "row", ["market|", "market|apps", "datastore|1|||0|ssh", "datastore|0|.||1|ssh"]
)
def test_only_an_absolute_path_is_a_place(row):
    assert parse_usage(row.replace("|", "\t"), "192.0.2.1").places == frozenset()


def test_the_last_move_is_read_from_the_history_records():
    def times(prolog, begin=0, end=0):
        return f"<PSTIME>{prolog}</PSTIME><ESTIME>{begin}</ESTIME><EETIME>{end}</EETIME>"

    lines = {
        f"record|12|0|10|{times(10, 50, 51)}",
        f"record|12|2|100|{times(100)}",
        f"record|12|10|150|{times(150, 200, 210)}",
        f"record|12|11|300|{times(300)}",
        f"record|13|0|10|{times(10, 50, 51)}",
        f"record|14|0|10|{times(10)}",
        f"terminated|3 4|10|{times(10, 50, 51)}",
        f"terminated|3|100|{times(100, 200, 210)}",
        "detached|4|400",
    }
    assert parse_moves([line.replace("|", "\t") for line in lines]) == {
        "vm:12": MOVE,
        "vm:13": Move(0, 50, 51),
        "image:3": MOVE,
        "image:4": Move(51, 400, 4000),
    }
