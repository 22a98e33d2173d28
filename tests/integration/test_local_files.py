"""Disks, images, logs and edits between two machines, with real ssh, rsync and MariaDB."""

import re
from dataclasses import replace

import pytest
from pyone import LCM_STATE
from tests.fakes.reporter import ListReporter
from tests.fakes.store import MemoryStore
from tests.integration.frontend_lab import found_zone, front_ends
from tests.integration.test_inventory import KEEP_CONFIGURATION, with_fates

from onebaton.config.inventory import InventoryConfig
from onebaton.errors import RefusedError, StepFailedError
from onebaton.localfiles.adapter import SshDisks
from onebaton.localfiles.model import Entry, Transfer
from onebaton.localfiles.mover import Mover
from onebaton.localfiles.notes import FileNotes
from onebaton.node.config.edits import PASSED_ON_PATTERN
from onebaton.node.database.mariadb import NodeDatabase
from onebaton.rollout.steps.files import FileHandOver

pytestmark = pytest.mark.integration

STORES, CONF, SAVED = "/var/lib/one/datastores", "/etc/one/oned.conf", "/var/lib/onebaton/edits"
OBJECTS = """
REPLACE INTO datastore_pool (oid, body) VALUES
  (0, '<DATASTORE><BASE_PATH>/var/lib/one//datastores/0</BASE_PATH></DATASTORE>'),
  (1, '<DATASTORE><BASE_PATH>/var/lib/one//datastores/1</BASE_PATH></DATASTORE>');
REPLACE INTO image_pool (oid, name, body) VALUES
  (3, 'data', '<IMAGE><SOURCE>/var/lib/one//datastores/1/abc</SOURCE></IMAGE>');
REPLACE INTO vm_pool (oid, name, state, body) VALUES (12, 'web', 9,
  '<VM><HISTORY_RECORDS><HISTORY><DS_ID>0</DS_ID><TM_MAD>ssh</TM_MAD></HISTORY></HISTORY_RECORDS></VM>');
"""
FILES = """
mkdir -p 0/12/disk.0.snap 1
head -c 300000 /dev/urandom > 0/12/disk.0.snap/0; ln -s disk.0.snap/0 0/12/disk.0
echo image > 1/abc; truncate -s 20M 1/abc
"""
FAILED_RESUMES = ("PROLOG_RESUME_FAILURE", "PROLOG_UNDEPLOY_FAILURE")
MOVES = (
    *("PROLOG_RESUME", "PROLOG_UNDEPLOY", "EPILOG_STOP", "EPILOG_UNDEPLOY"),
    *("EPILOG_STOP_FAILURE", "EPILOG_UNDEPLOY_FAILURE"),
)
CONTENTS = "find -L * -name '.*' -prune -o -type f -exec md5sum -- {} + | sort"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with front_ends(tmp_path_factory.mktemp("files"), 2) as lab:
        lab.hosts[1] = replace(lab.hosts[1], identity="node")
        lab.ssh._host_key = lambda _identity: ""
        adopted, node = lab.hosts
        for host in lab.hosts:
            lab.sh(host, KEEP_CONFIGURATION)
        found_zone(lab, adopted)
        lab.frontends.service.stop(adopted, mask=True, timeout_s=60)
        NodeDatabase(lab.ssh, adopted, "opennebula").rows(OBJECTS, what="adding objects")
        lab.frontends.secrets.copy_secrets(adopted, [node])
        lab.frontends.database.seed(adopted, [node], timeout_s=120)
        yield lab


class Machines:
    """An adopted leader with a VM and an image, and an empty node."""

    def __init__(self, lab) -> None:
        self.lab, (self.old, self.new) = lab, lab.hosts
        reporter, frontends = ListReporter(), lab.frontends
        self.disks = SshDisks(lab.ssh, frontends.config, reporter, frontends.clock)
        self.mover = Mover(self.disks, reporter, FileNotes(MemoryStore()))
        for host in lab.hosts:
            self.as_root(
                host, f"rm -rf {STORES} {SAVED} /dev/shm/1; install -d -o oneadmin {STORES}"
            )
        self.run(self.old, FILES)

    def as_root(self, host, script, stdin=""):
        return self.lab.ssh.run(host, script, stdin=stdin, what="the test's script").stdout.strip()

    def run(self, host, script):
        return self.as_root(host, f"cd {STORES}; runuser -u oneadmin -- bash -e", script)

    def hand_over(self, leader, successor):
        FileHandOver(self.mover, leader, successor).finish(lambda: 60)

    def assert_equal(self):
        assert self.run(self.old, CONTENTS) == self.run(self.new, CONTENTS) != ""


@pytest.fixture
def two(lab):
    return Machines(lab)


def test_files_go_there_and_back_with_their_changes_and_deletions(two):
    two.run(
        two.old, "cd 1; for n in '#a' '-r x*' $'ä\\t$(b)' 007 7; do echo \"$n\" > \"./$n\"; done"
    )
    two.hand_over(two.old, two.new)
    two.assert_equal()
    assert two.run(two.new, "readlink 0/12/disk.0") == "disk.0.snap/0"
    assert int(two.run(two.new, "du -k 1/abc | cut -f 1")) < 1000, "it stays sparse"
    two.run(two.new, "echo later >> 0/12/disk.0; rm 1/7 1/-r*; mkdir 100; echo new > 100/def")
    two.hand_over(two.new, two.old)
    two.assert_equal()
    assert two.run(two.old, "tail -c 6 0/12/disk.0; cat 100/def") == "later\nnew"
    assert two.mover.warnings == []


def test_both_versions_of_a_conflict_are_kept_and_other_files_stay(two):
    two.run(two.new, "mkdir -p 0/12 0/13; echo other > 0/12/disk.0; echo only > 0/13/disk.0")
    two.hand_over(two.old, two.new)
    assert two.run(two.new, "cat 0/12.conflict-*/disk.0 0/13/disk.0") == "other\nonly"
    assert "VM 12 (web)" in two.mover.warnings[0]
    two.mover.collect(two.old, [two.new])
    two.assert_equal()


def test_a_follower_hides_its_copies_and_gets_them_again_when_it_leads(two):
    two.hand_over(two.old, two.new)
    two.mover.clear_follower(two.old, two.new)
    assert two.run(two.new, CONTENTS) == ""
    assert [*map(str, two.mover.find_missing(two.new))] == ["image 3 (data)", "VM 12 (web)"]
    two.mover.collect(two.new, [two.old])
    two.assert_equal()
    assert two.mover.warnings == []


@pytest.mark.parametrize("state", ["RUNNING", *FAILED_RESUMES, *MOVES])
def test_a_vm_is_accounted_for_until_it_has_reached_its_hypervisor(two, state):
    lcm_state = LCM_STATE[state].value
    database = NodeDatabase(two.lab.ssh, two.new, "opennebula")
    resume = f"UPDATE vm_pool SET state = 3, lcm_state = {lcm_state}"  # noqa: S608 - a number
    database.rows(resume, what="resuming")
    try:
        assert ("VM 12 (web)" in map(str, two.mover.find_missing(two.new))) is (
            state in FAILED_RESUMES
        )
        moving = two.mover.record_owners(two.new).moving
        assert [*map(str, moving)] == ["VM 12 (web)"] * (state in MOVES)
        unsure = two.mover.find_missing(two.new, with_moving=True)
        assert [*map(str, unsure)].count("VM 12 (web)") == (state != "RUNNING")
    finally:
        database.rows(OBJECTS, what="restoring the objects")


def test_what_has_changed_since_the_listing_is_not_installed_replaced_or_hidden(two):
    path = f"{STORES}/1"
    listed = two.disks.list_files(two.old).directories[path].entries["abc"]
    two.disks.transfer(two.old, two.new, path, [Transfer(Entry("abc", "1-1"), "abc")], timeout_s=60)
    two.run(two.new, "test ! -e 1/abc; echo written > 1/abc")
    two.disks.transfer(two.old, two.new, path, [Transfer(listed, "abc")], timeout_s=60)
    two.disks.withdraw(two.new, path, [listed])
    assert two.run(two.new, "cat 1/abc") == "written"


def test_shared_storage_is_sent_only_in_a_rollback(two):
    two.run(two.new, "mkdir /dev/shm/1; ln -s /dev/shm/1 1; echo shared > 1/def")
    files = FileHandOver(two.mover, two.new, two.old)
    files.copy_ahead()
    assert two.run(two.old, "ls 1") == "abc"
    files.include_shared(also_empty=False)
    files.copy_ahead()
    assert two.run(two.old, "cat 1/def") == "shared"


@pytest.mark.parametrize(
    ("on_old", "on_new", "problem"),
    [
        ("chmod 0 0/12/disk.0.snap", "true", f"cannot read {STORES}/0/12"),
        ("chmod 0 1", "true", f"cannot read {STORES}/1"),
        ("true", "chmod 0500 .", f"cannot write to {STORES}/0"),
        ("true", "mkdir /dev/shm/1; ln -s /dev/shm/1 1", "MiB are free"),
        ("true", "chmod 0 ~oneadmin/.ssh/authorized_keys", "cannot log in"),
    ],
)
def test_what_cannot_be_copied_is_refused(two, on_old, on_new, problem):
    two.run(two.old, on_old)
    two.run(two.new, on_new)
    try:
        with pytest.raises(RefusedError, match=problem):
            two.hand_over(two.old, two.new)
    finally:
        two.run(two.new, "chmod 0600 ~oneadmin/.ssh/authorized_keys")


def test_the_logs_of_vms_are_merged_once(two):
    two.run(two.old, "cd /var/log/one; printf 'a\\nb\\nb\\n' > 12.log; echo c > 13.log")
    two.run(two.new, "printf 'own\\na\\n' > /var/log/one/12.log")
    for _ in range(2):
        two.disks.copy_logs(two.old, two.new)
    assert two.run(two.new, "cat /var/log/one/1?.log").split() == ["own", "a", "b", "b", "c"]


def test_a_rehearsal_adds_no_log_to_production(two):
    marker, log = "/var/lib/onebaton/rehearsal", "/var/log/one/99.log"
    two.as_root(two.new, f"echo trial | tee {marker} {log}")
    two.disks.copy_logs(two.new, two.old)
    two.as_root(two.new, f"rm {marker} {log}")
    assert two.as_root(two.old, f"cat {log} || true") == ""


def inherit(two):
    configuration = two.lab.frontends.configuration
    configuration.inherit_configuration(two.old, [two.new], accepted=())
    configuration.configure(two.new, server_id=1, election_timeout_ms=5000)


def test_only_onebatons_own_settings_are_changed_in_oned_conf(two):
    two.as_root(two.old, f"echo 'FIRST = 1' >> {CONF}")
    inherit(two)
    two.as_root(two.new, f"sed -i '1 i # why\\nBY_HAND = 1' {CONF}")
    edited = two.as_root(two.new, f"cat {CONF}")
    two.lab.frontends.configuration.configure(two.new, server_id=1, election_timeout_ms=1234)
    assert two.as_root(two.new, f"cat {CONF}") == edited.replace("MS  = 5000", "MS  = 1234")
    two.as_root(two.old, f"sed -i 's/^FIRST/SECOND/' {CONF}")
    inherit(two)
    found = two.as_root(two.new, f"grep -E '^(FIRST|SECOND|BY_HAND|# why)' {CONF} | sort")
    assert found.splitlines() == ["# why", "BY_HAND = 1", "SECOND = 1"]


def test_a_syntax_error_is_named_with_its_machine_and_line(two):
    two.as_root(two.new, f"sed -i '2 i TYPO' {CONF}")
    with pytest.raises(StepFailedError, match=f"{two.new.name} cannot be read at line 2"):
        two.lab.frontends.configuration.check_syntax(two.new)
    two.as_root(two.new, f"sed -i '2 d' {CONF}")
    two.lab.frontends.configuration.check_syntax(two.new)


def test_an_edit_is_saved_before_it_is_overwritten(two):
    carrying = with_fates(two.lab, InventoryConfig(carried=("/etc/site",))).configuration
    two.as_root(two.old, "echo first > /etc/site")
    carrying.apply_inventory([two.old], [two.new])
    for host, text in ((two.old, "theirs"), (two.new, "mine")):
        two.as_root(host, f"echo 'WHOSE = {text}' | tee -a {CONF} /etc/one/own /etc/site")
    carrying.apply_inventory([two.old], [two.new])
    inherit(two)
    assert two.as_root(two.new, f"cat {CONF} /etc/one/own /etc/site | grep -c theirs") == "3"
    assert two.as_root(two.new, f"grep -r -l 'WHOSE = mine' {SAVED} | wc -l") == "3"


def test_a_nodes_edits_are_saved_with_a_warning_if_the_leader_lacks_them(two):
    def save(keepers, accepted=()):
        save_edits = two.lab.frontends.configuration.save_edits
        return save_edits([two.new], keepers, added=["/etc/job"], accepted=accepted)

    inherit(two)
    for host in (two.old, two.new):
        two.as_root(host, f"sed -i /^BY_HAND/d {CONF}; echo 'BOTH = 1' | tee -a {CONF} /etc/job")
    two.as_root(two.new, f"cp {CONF} {CONF}.onebaton-rehearsal")
    assert save([two.old]) == save([two.old]) == []
    (copy,) = two.as_root(two.old, f"grep -r -l ^BOTH {SAVED}").split()
    assert re.fullmatch(rf"{SAVED}/passed-on-\w+{CONF}", copy)
    two.as_root(two.new, f"install -D {CONF} {copy}")
    with pytest.raises(RefusedError, match="passed-on"):
        save([], accepted=["/etc"])
    assert save([], accepted=["/etc", PASSED_ON_PATTERN]) == []
    two.as_root(
        two.new, f"mkdir -p {SAVED}/a; echo 'HERE = 1' | tee -a {CONF} /etc/job {SAVED}/a/b"
    )
    with pytest.raises(RefusedError, match="no other server"):
        save([])
    assert save([], accepted=["/etc", SAVED]) == []
    (message,) = {*save([two.old]), *save([two.old])}
    assert f"in /etc/job, {CONF}." in message
    assert two.as_root(two.old, f"grep -r -l ^HERE {SAVED} | wc -l; stat -c %a {SAVED}") == "3\n700"


def test_what_a_driver_changes_follows_with_its_result(two):
    two.hand_over(two.old, two.new)
    database = NodeDatabase(two.lab.ssh, two.old, "opennebula")
    database.rows(
        "INSERT INTO vm_pool (oid, state, lcm_state, body) VALUES (13, 3, 30, '<VM/>');"
        "INSERT INTO image_pool (oid, body) VALUES (4, '<IMAGE><STATE>4</STATE></IMAGE>')",
        what="beginning an undeployment and a download",
    )
    try:
        two.run(two.old, "mkdir 0/13; echo half | tee 0/13/disk.0 1/download; echo own > 1/notes")
        two.disks.list_files(two.old)
        two.run(two.old, "echo more | tee -a 0/13/disk.0 1/download")
        two.hand_over(two.old, two.new)
    finally:
        ends = "DELETE FROM vm_pool WHERE oid = 13; DELETE FROM image_pool WHERE oid = 4"
        database.rows(ends, what="ending them")
    assert two.run(two.new, "echo */*") == "0/12 1/abc 1/notes"
    two.run(two.old, "rm -r 0/12")
    two.mover.take_over(two.new, two.old, ["12", "13"], failed=["12"])
    assert two.run(two.new, "echo */*") == "0/12 0/13 1/abc 1/notes"
    two.mover.take_over(two.new, two.old, ["12", "download"])
    two.assert_equal()
