"""Disks, images, logs and edits between two machines, with real ssh, rsync and MariaDB."""

import hashlib
import itertools
import re
import time
from dataclasses import replace

import pytest
from pyone import LCM_STATE
from tests.fakes.reporter import ListReporter
from tests.fakes.store import MemoryStore
from tests.integration.frontend_lab import found_zone, front_ends
from tests.integration.test_inventory import KEEP_CONFIGURATION, with_fates

from onebaton.core import shell
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.machines.node_files.edits import PASSED_ON_PATTERN
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.zone.localfiles.adapter import HIDING_SCRIPT, SshDisks
from onebaton.zone.localfiles.choices import Choices
from onebaton.zone.localfiles.model import Entry
from onebaton.zone.localfiles.mover import Mover
from onebaton.zone.localfiles.notes import FileNotes
from onebaton.zone.localfiles.surveying import Machines as Zone

pytestmark = pytest.mark.integration

STORES, CONF, SAVED = "/var/lib/one/datastores", "/etc/one/oned.conf", "/var/lib/onebaton/edits"
OBJECTS = """
DELETE FROM history;
DELETE FROM vm_pool;
DELETE FROM image_pool;
REPLACE INTO datastore_pool (oid, body) VALUES
  (0, '<DATASTORE><BASE_PATH>/var/lib/one//datastores/0</BASE_PATH><TYPE>1</TYPE></DATASTORE>'),
  (1, '<DATASTORE><BASE_PATH>/var/lib/one//datastores/1</BASE_PATH></DATASTORE>');
REPLACE INTO image_pool (oid, name, body) VALUES
  (3, 'data',
  '<IMAGE><DATASTORE_ID>1</DATASTORE_ID><SOURCE>/var/lib/one//datastores/1/abc</SOURCE></IMAGE>');
REPLACE INTO vm_pool (oid, name, state, body) VALUES (12, 'web', 9,
  '<VM><HISTORY_RECORDS><HISTORY><DS_ID>0</DS_ID><TM_MAD>ssh</TM_MAD></HISTORY></HISTORY_RECORDS></VM>');
"""
RECORD = """INSERT INTO history (vid, seq, stime, etime, body) VALUES (12, {number}, {begin}, {end},
  '<HISTORY><PSTIME>{begin}</PSTIME><ESTIME>{begin}</ESTIME><EETIME>{end}</EETIME></HISTORY>')"""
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
                host, f"rm -rf {STORES} {SAVED} /dev/shm/1 /srv/*; install -d -o oneadmin {STORES}"
            )
        self.run(self.old, FILES)
        self.sql(OBJECTS)
        self._sequence = itertools.count()

    def sql(self, text):
        for host in self.lab.hosts:
            NodeDatabase(self.lab.ssh, host, "opennebula").rows(text, what="the test's statement")

    def undeploy(self, host, contents):
        """As the driver and oned do it. The hypervisor's clock is years behind."""
        time.sleep(1.1)
        begin, number = int(time.time()), next(self._sequence)
        write = f"echo {contents} > 0/12/disk.0; touch -d @{10**9 + number} 0/12/disk.0"
        self.run(host, f"rm -rf 0/12; mkdir -p 0/12; {write}")
        self.sql(RECORD.format(number=number, begin=begin, end=int(time.time())))

    def led_by(self, leader, **more):
        return Zone(leader, (self.old, self.new), **more)

    def list_missing(self, leader):
        return [*map(str, self.mover.survey(self.led_by(leader)).missing.values())]

    def list_set_aside(self, leader):
        return self.mover.list_set_aside(self.mover.survey(self.led_by(leader)))

    def count_received(self, host):
        return int(self.as_root(host, "cat /sys/class/net/eth0/statistics/rx_bytes"))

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


def test_an_unrelated_version_is_set_aside_until_the_operator_names_it(two):
    two.run(two.new, "mkdir -p 0/12 0/13; echo other > 0/12/disk.0; echo only > 0/13/disk.0")
    two.hand_over(two.old, two.new)
    two.mover.gather_on(two.led_by(two.new))
    (version,) = two.list_set_aside(two.new)
    assert two.run(two.new, f"cat {version.location}/disk.0 0/13/disk.0") == "other\nonly"
    assert "VM 12 (web)" in two.mover.warnings[0]
    Choices(two.mover, two.led_by(two.new), print).discard([version.id])
    assert two.run(two.new, "grep -rlx other . || true") == ""


def test_a_follower_hides_its_copies_and_gets_them_again_when_it_leads(two):
    contents = two.run(two.old, CONTENTS)
    two.hand_over(two.old, two.new)
    two.mover.collect(two.led_by(two.old))
    assert two.run(two.new, CONTENTS) == ""
    assert two.list_missing(two.new) == ["image 3 (data)", "VM 12 (web)"]
    two.mover.gather_on(two.led_by(two.new))
    assert two.run(two.new, CONTENTS) == contents
    assert two.run(two.old, "echo */*") == "1/abc"
    assert (two.mover.warnings, two.mover.failure) == ([], None)


def test_only_the_copy_of_the_last_move_is_put_in_use(two):
    two.undeploy(two.old, "first")
    two.hand_over(two.old, two.new)
    two.undeploy(two.new, "second")
    two.mover.gather_on(two.led_by(two.old, down=frozenset({two.new})))
    assert f"VM 12 (web): only {two.new.name} can have them" in two.mover.failure.message
    assert two.run(two.old, "ls 0") == ""
    for leader in (two.old, two.new, two.old):
        two.mover.gather_on(two.led_by(leader))
        assert (two.run(leader, "cat 0/12/disk.0"), two.mover.failure) == ("second", None)
    assert two.run(two.old, "grep -rlx first . || true") == ""


def test_an_image_that_came_back_unchanged_is_current(two):
    two.hand_over(two.old, two.new)
    time.sleep(1.1)
    disk = "<ATTACH>YES</ATTACH><SAVE><![CDATA[YES]]></SAVE><LN_TARGET>SYSTEM</LN_TARGET>"
    vm = f"<VM><TEMPLATE><DISK/><DISK>{disk}<IMAGE_ID>3</IMAGE_ID></DISK></TEMPLATE></VM>"
    body = f"<HISTORY><ACTION>22</ACTION>{vm}</HISTORY>"
    two.sql(f"INSERT INTO history VALUES (9, 0, '{body}', 0, UNIX_TIMESTAMP())")  # noqa: S608
    two.run(two.new, "cp -a 1/abc 1/.saved; mv 1/.saved 1/abc")
    assert (two.list_missing(two.old), two.list_missing(two.new)) == (["image 3 (data)"], [])
    two.mover.gather_on(two.led_by(two.old))
    assert (two.list_missing(two.old), two.mover.warnings) == ([], [])


def test_what_the_previous_release_has_hidden_or_renamed_is_listed_and_can_be_chosen(two):
    two.run(two.new, "mkdir -p 0/12 0/.onebaton/spare; echo last > 0/12/disk.0")
    two.run(two.new, "touch -d @1000000000 0/12/disk.0; mv 0/12 0/.onebaton/spare")
    # That release has counted the spare as superseded.
    version = hashlib.sha256(b"/disk.0//f5-1000000000.000000\n").hexdigest()[:24]
    two.run(two.old, f"mkdir 0/.onebaton; printf '{version}\\t12\\n' > 0/.onebaton/history")
    two.run(two.old, "echo older > 1/abc.conflict-01234567")
    two.mover.gather_on(two.led_by(two.old))
    conflict, spare = two.list_set_aside(two.old)
    assert conflict.owner == "image 3 (data)"
    assert spare.id == f"vm:12@{Entry('12', version).digest}"
    Choices(two.mover, two.led_by(two.old), print).use(spare.id)
    two.mover.gather_on(two.led_by(two.old))
    assert two.run(two.old, "cat 0/12/disk.0; wc -c < 0/.onebaton/copies/2/12/disk.0").split() == [
        "last",
        "300000",
    ]


def test_a_node_hides_its_files_only_after_an_unplanned_failover(two):
    def is_hidden_while_led_by(host, port=22):
        leader = f"s/^vips=.*/vips={host.address}/; s/^port=.*/port={port}/"
        two.as_root(
            two.new, f"sed '{leader}' {HIDING_SCRIPT} > /tmp/hide; bash -euo pipefail /tmp/hide"
        )
        return two.run(two.new, CONTENTS) == ""

    two.hand_over(two.old, two.new)
    two.disks.hide_after_failover(two.new)
    service = two.lab.frontends.service
    assert not is_hidden_while_led_by(two.new)
    # A planned change.
    service.stop(two.new, mask=True, timeout_s=60)
    assert not is_hidden_while_led_by(two.old)
    two.as_root(two.new, shell.script("machines/node/service/unit.sh") + "\nunmask_unit")
    assert not is_hidden_while_led_by(two.old)
    # A failure, after which at first nobody leads.
    assert not is_hidden_while_led_by(two.new)
    assert not is_hidden_while_led_by(two.old, port=1)
    assert is_hidden_while_led_by(two.old)
    two.mover.gather_on(two.led_by(two.new, down=frozenset({two.old})))
    two.assert_equal()


@pytest.mark.parametrize("state", ["RUNNING", *FAILED_RESUMES, *MOVES])
def test_a_vm_is_accounted_for_until_it_has_reached_its_hypervisor(two, state):
    two.sql(f"UPDATE vm_pool SET state = 3, lcm_state = {LCM_STATE[state].value}")  # noqa: S608
    survey = two.mover.survey(two.led_by(two.new))
    assert (f"{STORES}/0/12" in survey.missing) is (state in FAILED_RESUMES)
    assert [*map(str, survey.list_uncertain())] == ["VM 12 (web)"] * (state in MOVES)


def test_what_has_changed_since_the_listing_is_not_installed_replaced_hidden_or_removed(two):
    listed = two.disks.list_files(two.old).list_visible()[f"{STORES}/1/abc"]
    outdated = replace(listed, entry=replace(listed.entry, version="1-1"))
    assert two.disks.send([outdated], two.new, timeout_s=60) == []
    two.run(two.new, "test ! -e 1/abc; echo written > 1/abc")
    (hidden,) = two.disks.send([listed], two.new, timeout_s=60)
    assert two.disks.put_in_use([hidden]) == two.disks.hide([replace(listed, host=two.new)]) == []
    two.run(two.new, f"echo edited > {hidden.location}")
    assert two.disks.remove([hidden]) == []
    assert two.run(two.new, f"cat 1/abc {hidden.location}") == "written\nedited"


def test_a_copy_sends_neither_holes_nor_what_the_target_has(two):
    two.run(two.old, "truncate -s 200G 1/empty; head -c 30M /dev/urandom > 0/12/dense")
    two.run(two.old, "head -c 5M /dev/urandom > 0/12/thin; truncate -s 2G 0/12/thin")
    before = two.count_received(two.new)
    two.hand_over(two.old, two.new)
    assert two.count_received(two.new) - before < 40 << 20
    two.run(two.new, "echo changed | dd of=0/12/dense conv=notrunc status=none")
    before = two.count_received(two.old)
    two.hand_over(two.new, two.old)
    assert two.count_received(two.old) - before < 2 << 20
    read = "head -c 31M 0/12/dense 0/12/thin | md5sum; stat -c %s 0/12/thin 1/empty"
    assert two.run(two.old, read) == two.run(two.new, read)
    for host in (two.old, two.new):
        assert int(two.run(host, "du -ck 0/12/thin 1/empty | tail -n 1 | cut -f 1")) < 6000


def test_the_rest_of_a_broken_copy_is_not_in_the_way(two):
    partial = "0/.onebaton/incoming/12"
    two.run(
        two.new, f"mkdir -p {partial}/disk.0.snap; echo half | tee {partial}/disk.{{1,0.snap/0}}"
    )
    two.hand_over(two.old, two.new)
    two.assert_equal()


def test_an_image_and_its_snapshots_are_one_version(two):
    two.run(
        two.old, "cd 1; mkdir abc.snap; mv abc abc.snap/0; ln -s abc.snap/0 abc; : > abc.md5sum"
    )
    files = FileHandOver(two.mover, two.old, two.new)
    files.copy_ahead()
    two.run(two.old, "echo more >> 1/abc")
    files.finish(lambda: 60)
    two.assert_equal()
    assert two.run(two.new, "ls 1/.onebaton/copies/1").split() == ["abc", "abc.snap"]


def test_the_last_round_lists_only_what_has_changed(two, monkeypatch):
    two.run(two.old, "cd 0; mkdir {100..2300}; for n in {100..2300}; do echo $n > $n/disk.0; done")
    files, listed, list_files = (
        FileHandOver(two.mover, two.old, two.new),
        set(),
        SshDisks.list_files,
    )
    files.copy_ahead()

    def watch(*arguments, **options):
        listing = list_files(*arguments, **options)
        listed.update(copy.entry.name for copy in listing.list_copies())
        return listing

    monkeypatch.setattr(SshDisks, "list_files", watch)
    two.run(two.old, "rm -r 0/100")
    two.undeploy(two.old, "late")
    files.finish(lambda: 60)
    assert listed == {"12", "100"}
    two.assert_equal()


@pytest.mark.parametrize("is_link", [True, False])
def test_an_image_outside_of_its_datastore_is_refused_until_the_successor_has_it(two, is_link):
    create = "echo image > /srv/abc; touch -d @1000000000 /srv/abc"
    two.as_root(two.old, create)
    if is_link:
        two.run(two.old, "ln -sf /srv/abc 1/abc")
    else:
        two.sql("UPDATE image_pool SET body = REPLACE(body, '/var/lib/one//datastores/1', '/srv')")
    files = FileHandOver(two.mover, two.old, two.new)
    with pytest.raises(RefusedError) as refusal:
        files.copy_ahead()
    assert [*refusal.value.losses] == ["image:3"]
    two.mover.gather_on(two.led_by(two.new))
    assert "image 3 (data): /srv/abc" in two.mover.failure.details
    two.as_root(two.new, create)
    two.mover.gather_on(two.led_by(two.old))
    files.copy_ahead()
    two.assert_equal()


@pytest.mark.parametrize("told_by", ["the leader", "oned.conf"])
def test_a_node_without_its_database_is_listed_at_another_datastore_location(two, told_by):
    setting = "DATASTORE_LOCATION = /srv/one/"
    two.as_root(two.new, "install -d -o oneadmin /srv/one; systemctl stop mariadb")
    two.run(two.new, "mkdir -p /srv/one/0/12; echo only > /srv/one/0/12/disk.0")
    try:
        if told_by == "oned.conf":
            two.as_root(two.new, f"echo '{setting}' >> {CONF}")
        places = ["/srv/one/0"] if told_by == "the leader" else []
        assert [*two.disks.list_files(two.new, places=places).list_visible()] == ["/srv/one/0/12"]
    finally:
        two.as_root(two.new, f"sed -i '\\,^{setting}, d' {CONF}; systemctl start mariadb")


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
    assert two.run(two.new, "echo */*") == "0/13 1/abc 1/download 1/notes"
    assert two.run(two.new, "cat 0/13/disk.0 1/download").split() == ["half", "more"] * 2
