"""The adapter of a rollback between two machines: 7.0 serves, and 6.10 is stopped.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.fakes.reporter import ListReporter
from tests.integration.frontend_lab import Lab, endpoint, found_zone, front_ends, wait_for

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.finding import BlockedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.raft import parity, raft_log
from onebaton.upgrade.cutover.nodes.dumps import SshDumps
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.databases import conversion
from onebaton.upgrade.rollback.databases.adapter import SshReversal
from onebaton.upgrade.rollback.databases.machines import Machines
from onebaton.upgrade.rollback.model import Sides

pytestmark = pytest.mark.integration

VM = "CPU = 1\nMEMORY = 64"
TEXT = "ä \\ ' % ; WHERE oid = 0"
SECRET_FILE = "/var/lib/one/.one/oneflow_auth"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    with front_ends(tmp_path_factory.mktemp("rollback"), 2, versions=["6.10.5", "7.0.2"]) as lab:
        yield lab


@pytest.fixture(scope="module")
def nodes(lab: Lab) -> NewNodes:
    return NewNodes(lab.ssh, DatabaseConfig(), lab.vip.address, 2633, 22)


@pytest.fixture(scope="module")
def reversal(nodes: NewNodes) -> SshReversal:
    return SshReversal(Machines(nodes, ListReporter()))


@pytest.fixture(scope="module")
def sides(lab: Lab, nodes: NewNodes) -> Sides:
    """VM 0 and the templates 0 and 1 are from before the cut."""
    (old, new), frontends = lab.hosts, lab.frontends
    for host in lab.hosts:
        frontends.wait_ready(host, timeout_s=60)
    found_zone(lab, old)
    call(lab, old, "vm.allocate", f"NAME = before\n{VM}", True)
    for name in ("kept", "deleted"):
        call(lab, old, "template.allocate", f"NAME = {name}")
    frontends.service.stop(old, mask=True, timeout_s=60)
    frontends.secrets.copy_secrets(old, [new])
    frontends.database.seed(old, [new], timeout_s=60)
    server = Server(1, new.name, endpoint(new))
    frontends.configuration.configure(new, server_id=1, election_timeout_ms=1000, servers=[server])
    nodes.write_list(new, [server], enabled=True)
    nodes.upgrade(new, "opennebula", mode="alone", timeout_s=60)
    start(lab, new)
    call(lab, new, "template.delete", 1)
    facts = frontends.facts(old)
    record = CutoverRecord(
        *(frontends.raft.stored_zone(old), 0, new.name, facts.schema, "6.10.5", "", "offline"),
        *(CutoverPhase.SERVED, 1.0, facts.database.last_applied),
    )
    return Sides(record, (old,), (new,), "7.0.0")


def call(lab: Lab, host: SshTarget, method: str, *arguments: object):
    answer = lab.call(host, f"one.{method}", *arguments)
    assert answer[0], answer
    return answer[1]


def start(lab: Lab, host: SshTarget) -> None:
    lab.frontends.service.start(host, timeout_s=60)
    wait_for(lambda: lab.raft(host)["STATE"] == 3, "the server to lead")


def ask(lab: Lab, host: SshTarget, statement: str) -> str:
    return lab.sh(host, f'mariadb --default-character-set=utf8mb4 -N opennebula -e "{statement}"')


def read_old(lab: Lab) -> tuple:
    old = lab.hosts[0]
    return lab.frontends.raft.table_checksums(old), lab.sh(old, f"cat {SECRET_FILE}")


@pytest.mark.parametrize("is_thorough", [False, True])
def test_features_and_unknown_tables_are_named(lab, reversal, sides, is_thorough):
    new = sides.new[0]
    template = call(lab, new, "template.allocate", "NAME = secure\nTPM = [ MODEL = tpm-crb ]")
    ask(lab, new, "CREATE TABLE later (oid INT PRIMARY KEY) SELECT 1 AS oid")
    found = reversal.find_obstacles(sides, is_thorough=is_thorough)
    ask(lab, new, "DROP TABLE later")
    call(lab, new, "template.delete", template)
    assert {one.id: one.subjects for one in found} == {
        "unknown-table": ("later",),
        "vtpm": (f"VM template {template} (secure)",),
    }


def lose_a_deletion(patch: pytest.MonkeyPatch) -> None:
    convert = Chain.convert
    patch.setattr(Chain, "convert", lambda c, pair, *more: convert(c, pair, *more) or pair.old)


def ask_for_a_missing_object(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(conversion, "call_that_reads", lambda _row: "template.info 1")


@pytest.mark.parametrize(
    ("fault", "kind"), [(lose_a_deletion, "round-trip"), (ask_for_a_missing_object, "unreadable")]
)
def test_a_failed_proof_changes_nothing(lab, reversal, sides, *, monkeypatch, fault, kind):
    before = read_old(lab)
    fault(monkeypatch)
    with pytest.raises(BlockedError) as refusal, reversal.convert(sides) as converting:
        converting.prepare()
    assert [finding.id for finding in refusal.value.findings] == [kind]
    assert read_old(lab) == before
    for host in lab.hosts:
        left = (
            "SELECT DISTINCT table_schema FROM information_schema.tables WHERE table_name = 'acl'"
        )
        assert ask(lab, host, left) == "opennebula"


def test_the_quota_of_a_user_who_is_being_deleted_is_no_obstacle(lab, reversal, sides):
    new = sides.new[0]
    ask(lab, new, "INSERT INTO user_quotas SELECT 44, body FROM user_quotas LIMIT 1")
    assert ask(lab, new, "SELECT MAX(user_oid) FROM user_quotas") == "44"
    with reversal.convert(sides) as converting:
        proved, *_ = converting.prepare()
    ask(lab, new, "DELETE FROM user_quotas WHERE user_oid = 44")
    assert "the old oned reads" in proved


def test_converted_writes_are_served_and_can_be_put_back(lab, reversal, sides):
    (old, new), before = lab.hosts, read_old(lab)
    lab.sh(new, f"echo serveradmin:rotated > {SECRET_FILE}")
    for host in lab.hosts:
        lab.sh(host, f"echo {host.name} | install -D /dev/stdin /var/lib/one/.ssh/id_backups")
    with reversal.convert(sides) as converting:
        converting.prepare()
        call(lab, new, "template.rename", 0, "renamed")
        call(lab, new, "vm.allocate", f"NAME = after\n{VM}", True)
        # The log no longer shows these writes.
        ask(lab, new, f"DELETE FROM logdb WHERE log_index < {lab.raft(new)['LOG_INDEX']}")  # noqa: S608 - a number
        converting.follow(new, timeout_s=60)
        assert read_old(lab) == before
        converting.activate()
        last = call(lab, new, "template.allocate", f"<T><NAME>last</NAME><A>{TEXT}</A></T>")
        call(lab, new, "vm.action", "terminate", 0)
        lab.frontends.service.stop(new, mask=True, timeout_s=60)
        converting.follow(new, timeout_s=60)
        converting.copy_secrets(new)
        assert not converting.has_new_settings()

    start(lab, old)
    assert TEXT in call(lab, old, "template.info", last)
    assert ask(lab, old, "SELECT name FROM template_pool").split() == ["renamed", "last"]
    assert call(lab, old, "template.allocate", "NAME = next") == last + 1
    assert read_old(lab)[1] == "serveradmin:rotated"
    lab.frontends.service.stop(old, mask=True, timeout_s=60)

    # As a backup does: the database of the cut, and the log since, give the same tables.
    ask(lab, old, "CREATE DATABASE replayed CHARACTER SET utf8mb4")
    lab.sh(old, "mariadb-dump opennebula_original | mariadb replayed")
    own, replayed = (NodeDatabase(lab.ssh, old, name) for name in ("opennebula", "replayed"))
    raft_log.ship(own, replayed, warn=pytest.fail)
    assert parity.read_checksums(replayed) == parity.read_checksums(own)

    for _ in range(2):
        reversal.put_back(old, sides.record)
        assert read_old(lab) == before
    keys = lab.sh(
        old, "cat /var/lib/one/.ssh/id_backups /var/lib/onebaton/replaced-keys/id_backups"
    )
    assert keys.split() == [new.name, old.name]


def test_discarding_names_and_locks_what_differs_and_reuses_no_id(lab, reversal, sides):
    old, new = lab.hosts
    with reversal.compare(sides) as comparison:
        found = {one.subject: (one.change, one.is_dangerous) for one in comparison.follow(new)}
        comparison.align()
        comparison.protect(is_complete=True)
    assert found["VM 0 (before)"] == ("deleted", True)
    assert found["VM 1 (after)"] == ("created", True)
    assert found["VM template 0 (renamed)"] == ("changed", False)
    assert ask(lab, old, "SELECT EXTRACTVALUE(body, '/VM/LOCK/LOCKED') FROM vm_pool") == "1"
    counters = "SELECT * FROM pool_control"
    assert ask(lab, old, counters) == ask(lab, new, counters)


def test_without_the_new_database_ids_are_skipped(lab, reversal, sides):
    with reversal.compare(sides) as comparison:
        comparison.protect(is_complete=False)
    start(lab, old := sides.old[0])
    assert call(lab, old, "vm.allocate", VM, True) == 10_002


def test_a_dump_is_for_root_alone_until_it_is_removed(lab, nodes, sides):
    (old, new), dumps = lab.hosts, SshDumps(nodes, ListReporter())
    path = dumps.keep_dump(new, [old], "cut")
    dumps.copy_dumps(old, [new])
    dumps.remove_dumps(old)
    assert lab.sh(new, f"stat -c '%U %a' {path}; zgrep -c -m 1 renamed {path}") == "root 600\n1"
    assert not lab.sh(old, f"ls {path}", check=False)
