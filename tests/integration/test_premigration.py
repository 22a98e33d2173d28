"""A copy premigrated on a real node, followed in batches, against one migrated whole.

The tests go down one road, and each begins where the one before it ended. A difference stays, so it
is enough to compare the copy with a whole one now and then.
"""
# ruff: noqa: S608 - statements of the tests' own

import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest
from tests.integration.cutover_ports import CutoverPorts
from tests.integration.frontend_lab import Lab, endpoint, found_zone, front_ends, wait_for

from onebaton.core.config.schema import DatabaseConfig
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.facts import LogPosition, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.digests import Contents, contents_of
from onebaton.machines.node.database.mariadb import NodeDatabase, literal
from onebaton.machines.node.migration.change_log import USED
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.raft import raft_log
from onebaton.machines.oned.api import DOCUMENT_TYPE
from onebaton.upgrade.cutover.nodes.copies import SshCopies
from onebaton.upgrade.cutover.nodes.premigration import DERIVED, VERSIONS, Premigration
from onebaton.upgrade.rehearsal.migrations import Migrations, PremigrationProof

pytestmark = pytest.mark.integration

REFERENCE = "whole"
VMS = 1500


@dataclass
class Road:
    """A source that held a zone, and a node with the next release.

    :param strict: as ``copies``, but no table may lose rows.
    """

    lab: Lab
    source: SshTarget
    node: SshTarget
    nodes: NewNodes
    copies: CutoverPorts
    strict: CutoverPorts
    own: Server
    reports: list[str] = field(default_factory=list)

    def sql(self, host: SshTarget, database: str, statements: str) -> list[tuple[str, ...]]:
        return NodeDatabase(self.lab.ssh, host, database).rows(
            statements, what="testing", timeout_s=60
        )

    def write(self, *statements: str) -> int:
        """What a leader does: run each statement, and keep it as a record of the log.

        :returns: index of the last record.
        """
        ((last, term),) = self.sql(
            self.source,
            "opennebula",
            f"SELECT log_index, term FROM logdb WHERE log_index <> {raft_log.NO_INDEX} "
            "ORDER BY log_index DESC LIMIT 1",
        )
        script = []
        index = int(last)
        for statement in statements:
            index += 1
            record = literal(raft_log.encode(statement.encode()))
            script.append(
                f"{statement};\nINSERT INTO logdb VALUES ({index}, {term}, {record}, "
                f"{1763800000 + index}, {raft_log.NO_INDEX}, 1)"
            )
        self.sql(self.source, "opennebula", ";\n".join(script))
        return index

    def contents(self, database: str) -> Contents:
        return contents_of(NodeDatabase(self.lab.ssh, self.node, database))

    def whole(self) -> Contents:
        """The replica of this moment, migrated whole."""
        self.nodes.copy_database(self.node, "opennebula_warm", REFERENCE, timeout_s=60)
        self.nodes.upgrade(self.node, REFERENCE, mode="beside", timeout_s=60)
        return self.contents(REFERENCE)

    def unequal(self) -> list[str]:
        """Tables in which the copy differs from one migrated whole, but for the time stamps."""
        here, there = self.contents("opennebula"), self.whole()
        assert here.rows.keys() == there.rows.keys()
        assert len(here.rows) > 35
        return [
            name
            for name in here.rows
            if name not in VERSIONS
            and (here.sums[name], here.shapes[name], here.rows[name])
            != (there.sums[name], there.shapes[name], there.rows[name])
        ]

    def patch(self, before: str, after: str) -> None:
        """Change the node's migrator."""
        text = self.lab.sh(self.node, f"cat {self.migrator}")
        assert before in text
        changed = text.replace(before, after)
        self.lab.podman.run(
            ["exec", "--interactive", self.node.name, "sh", "-c", f"cat > {self.migrator}"],
            stdin=changed + "\n",
            timeout_s=20,
        )

    @property
    def migrator(self) -> str:
        return self.lab.sh(self.node, "dpkg -L opennebula-migration | grep '/migration.py$'")


def _vm(oid: int, state: int = 3) -> str:
    body = f"<VM><ID>{oid}</ID><RESCHED>{oid % 2}</RESCHED><N>grün {oid}</N></VM>"
    return (
        "REPLACE INTO vm_pool (oid, name, body, uid, gid, state, lcm_state, owner_u, group_u, "
        f"other_u, short_body, body_json) VALUES ({oid}, 'vm-{oid}', '{body}', 0, 0, {state}, 3, "
        f"1, 0, 0, '{body}', '{{\"ID\": {oid}}}')"
    )


def _history(vid: int, seq: int, etime: int = 0) -> str:
    body = (
        f"<HISTORY><OID>{vid}</OID><SEQ>{seq}</SEQ><HOSTNAME><![CDATA[host-{seq}]]></HOSTNAME>"
        f"<ETIME>{etime}</ETIME></HISTORY>"
    )
    return (
        "REPLACE INTO history (vid, seq, body, stime, etime) "
        f"VALUES ({vid}, {seq}, '{body}', 7, {etime})"
    )


def _document(oid: int, kind: int, content: str = "{}") -> str:
    body = (
        f"<DOCUMENT><ID>{oid}</ID><TEMPLATE><BODY><![CDATA[{content}]]></BODY></TEMPLATE>"
        "</DOCUMENT>"
    )
    return (
        "INSERT INTO document_pool (oid, name, body, type, uid, gid, owner_u, group_u, other_u) "
        f"VALUES ({oid}, 'd-{oid}', '{body}', {kind}, 0, 0, 1, 0, 0)"
    )


def _named(table: str, oid: int, name: str, root: str) -> str:
    body = f"<{root}><ID>{oid}</ID><NAME>{name}</NAME><REGTIME>5</REGTIME></{root}>"
    return (
        f"INSERT INTO {table} (oid, name, body, uid, gid, owner_u, group_u, other_u) "
        f"VALUES ({oid}, '{name}', '{body}', 0, 0, 1, 0, 0)"
    )


@pytest.fixture(scope="module")
def road(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Road]:
    folder = tmp_path_factory.mktemp("ahead")
    with front_ends(folder, 2, versions=("7.0.2",), subnet="10.201.31") as lab:
        node, source = lab.hosts
        found_zone(lab, source)
        lab.frontends.service.stop(source, mask=True, timeout_s=60)
        lab.frontends.configuration.configure(node, server_id=1, election_timeout_ms=1000)
        lab.sh(node, "echo MIGRATE_ROW_MS=0.2 >> /etc/one/standin.conf")
        nodes = NewNodes(lab.ssh, DatabaseConfig(), lab.vip.address, 2633, 22)
        copies, strict = (
            CutoverPorts(
                nodes,
                session=lambda: pytest.fail("no oned is asked"),
                accepted=accepted,
            )
            for accepted in (("document_pool",), ())
        )
        road = Road(lab, source, node, nodes, copies, strict, Server(1, "n1", endpoint(node)))
        rows = ";".join([_vm(oid) + ";" + _history(oid, 0) for oid in range(VMS)])
        road.sql(source, "opennebula", f"START TRANSACTION;{rows};COMMIT")
        road.write(
            *(_document(oid, 100 if oid % 3 else 999) for oid in range(30)),
            # The probe of a rollout writes such ones, which nobody misses.
            _document(40, DOCUMENT_TYPE),
            *(_named("image_pool", oid, f"image-{oid}", "IMAGE") for oid in range(20)),
            _named("template_pool", 0, "template", "VMTEMPLATE"),
        )
        yield road
        sys.stdout.write("".join(f"\n{line}" for line in road.reports))


def test_nothing_is_begun_without_a_complete_seed(road):
    with pytest.raises(RefusedError, match="no complete seed"):
        road.copies.begin(road.node, timeout_s=60)
    assert road.copies.stage(road.node) is None


def test_the_seed_is_set_aside_and_its_copy_migrated_whole(road):
    road.lab.frontends.database.seed(road.source, [road.node], timeout_s=60)
    begin = time.monotonic()
    run = road.copies.begin(road.node, timeout_s=120)
    road.reports.append(f"begin: {time.monotonic() - begin:.2f} s, onedb {run.seconds:.2f} s")
    assert run.status == 0
    assert road.copies.stage(road.node) is PremigrationStage.MIGRATED
    ((replica,),) = road.sql(road.node, "opennebula_warm", "SELECT version FROM db_versioning")
    assert replica == "6.10.0"
    assert road.lab.frontends.facts(road.node).schema.shared == "7.0.0"
    assert road.unequal() == []


def test_a_seed_is_set_aside_once(road):
    before = road.contents("opennebula_warm")
    # As after a crash in the middle of the copy.
    road.copies.set_stage(road.node, PremigrationStage.REPLICATED)
    road.sql(road.node, "mysql", "DROP DATABASE opennebula; CREATE DATABASE opennebula")
    with pytest.raises(StepFailedError, match="loses rows of document_pool") as caught:
        road.strict.begin(road.node, timeout_s=120)
    assert "document_pool: 30 → 20" in caught.value.details
    assert road.copies.stage(road.node) is PremigrationStage.REPLICATED
    road.copies.begin(road.node, timeout_s=120)
    assert road.contents("opennebula_warm") == before
    assert road.unequal() == []


def test_a_copy_is_kept_in_sync_in_the_background(road, monkeypatch):
    monkeypatch.setattr("onebaton.upgrade.cutover.nodes.copies.SYNC_PAUSE_S", 0.2)
    position = road.lab.frontends.raft.log_position
    with road.copies.keeping_in_sync(road.source, [road.node], timeout_s=60):
        index = road.write("UPDATE template_pool SET other_u = 1 - other_u")
        wait_for(lambda: position(road.node).last_applied == index, "the copy to follow")


def test_changed_rows_of_every_kind_come_over(road):
    road.write(
        _vm(VMS),
        _vm(7, state=6),
        "DELETE FROM vm_pool WHERE oid = 8",
        "UPDATE vm_pool SET state = 8, body = REPLACE(body, '<RESCHED>0', '<RESCHED>1') "
        "WHERE oid IN (10, 11, 12)",
        _history(VMS, 0),
        _history(7, 1),
        _history(7, 0, etime=9),
        "UPDATE history SET seq = 5 WHERE vid = 9 AND seq = 0",
        "DELETE FROM history WHERE vid = 8",
        _document(100, 100, '{"roles":[{"vm_template":3,"name":"a"}]}'),
        _document(101, 999),
        "UPDATE document_pool SET type = 999 WHERE oid = 1",
        "UPDATE document_pool SET type = 101 WHERE oid = 3",
        "DELETE FROM document_pool WHERE oid = 2",
        # The name changes hands, under a unique index that is not the key.
        "UPDATE image_pool SET name = 'other' WHERE oid = 0",
        "UPDATE image_pool SET name = 'image-0' WHERE oid = 1",
        "UPDATE image_pool SET name = 'image-1' WHERE oid = 0",
        _named("cluster_pool", 100, "new", "CLUSTER"),
        "INSERT INTO cluster_network_relation VALUES (100, 1), (100, 2), (0, 3)",
        "DELETE FROM cluster_network_relation WHERE oid = 2",
        "REPLACE INTO pool_control (tablename, last_oid) VALUES ('vm_pool', 1500)",
        "INSERT INTO system_attributes VALUES ('X', '<X/>')",
    )
    begin = time.monotonic()
    batch = road.copies.follow(road.source, road.node, timeout_s=60)
    road.reports.append(
        f"follow of {batch.records} records, next batch made ready: "
        f"{time.monotonic() - begin:.2f} s, onedb {batch.migrator_s:.2f} s"
    )
    assert batch.records == 22
    assert batch.migrator_s > 0
    rows = dict(batch.rows)
    assert (rows["vm_pool"], rows["history"], rows["document_pool"]) == (6, 6, 5)
    assert rows["logdb"] == 22
    assert road.unequal() == []
    documents = "SELECT COUNT(*) FROM document_pool WHERE oid IN (1, 101)"
    assert road.sql(road.node, "opennebula", documents) == [("0",)]
    plans = "SELECT COUNT(*) FROM plan_pool WHERE cid = 100"
    assert road.sql(road.node, "opennebula", plans) == [("1",)]


def test_a_batch_that_loses_rows_is_not_put_in_place(road):
    road.write(_document(102, 999), _vm(21, state=1))
    before = road.contents("opennebula")
    with pytest.raises(StepFailedError, match="loses rows of document_pool"):
        road.strict.follow(road.source, road.node, timeout_s=60)
    assert road.contents("opennebula") == before
    road.copies.follow(road.source, road.node, timeout_s=60)
    assert road.unequal() == []


def test_the_last_batch_costs_little_besides_the_migrator(road):
    road.write(_vm(20, state=1))
    road.copies.follow(road.source, road.node, timeout_s=60)
    index = road.write(_vm(VMS + 1), _history(VMS + 1, 0), _document(200, 100))
    begin = time.monotonic()
    batch = road.copies.follow(road.source, road.node, up_to=index, timeout_s=60)
    seconds = time.monotonic() - begin
    road.reports.append(f"last follow: {seconds:.2f} s, onedb {batch.migrator_s:.2f} s")
    assert batch.reached == LogPosition(index, index, batch.reached.term)
    assert batch.records == 3
    begin = time.monotonic()
    assert road.copies.differing_rows(road.source, road.node) == ()
    road.reports.append(f"comparing rows: {time.monotonic() - begin:.2f} s")


def test_a_row_that_differs_from_the_source_is_named(road):
    road.sql(road.node, "opennebula_warm", f"UPDATE vm_pool SET uid = 5 WHERE oid = {VMS + 1}")
    # The note is open again; nothing was followed.
    road.sql(road.node, "opennebula_changes", f"UPDATE vm_pool SET {USED} = 1")
    assert road.copies.differing_rows(road.source, road.node) == ("vm_pool",)
    road.sql(road.node, "opennebula_warm", f"UPDATE vm_pool SET uid = 0 WHERE oid = {VMS + 1}")
    # Nothing to ship: what changed in the replica comes over all the same.
    assert road.copies.follow(road.source, road.node, timeout_s=60).rows == {"vm_pool": 1}
    assert road.copies.differing_rows(road.source, road.node) == ()
    assert road.unequal() == []
    # What brings nothing forgets nothing of what the last one named.
    assert road.copies.follow(road.source, road.node, timeout_s=60).rows == {}
    used = f"SELECT COUNT(*) FROM vm_pool WHERE {USED} = 1"
    assert road.sql(road.node, "opennebula_changes", used) == [("1",)]


def test_a_new_table_that_is_made_of_a_small_one_comes_over(road):
    road.write(_named("cluster_pool", 101, "newer", "CLUSTER"))
    assert road.copies.follow(road.source, road.node, timeout_s=60).migrator_s > 0
    assert road.unequal() == []
    plans = "SELECT COUNT(*) FROM plan_pool WHERE cid = 101"
    assert road.sql(road.node, "opennebula", plans) == [("1",)]


def test_what_is_the_nodes_own_stays(road):
    state = "<RAFT><TERM>77</TERM><VOTEDFOR>1</VOTEDFOR></RAFT>"
    road.sql(
        road.node,
        "opennebula",
        f"REPLACE INTO system_attributes VALUES ('RAFT_STATE', '{state}')",
    )
    road.nodes.write_list(road.node, object_xml.held(road.own), enabled=False)
    road.write(
        "UPDATE zone_pool SET name = 'Renamed', body = REPLACE(REPLACE(body, "
        "'<NAME>OpenNebula</NAME>', '<NAME>Renamed</NAME>'), '<STATE>0', '<STATE>1')",
        "UPDATE system_attributes SET body = '<Y/>' WHERE name = 'X'",
    )
    road.copies.follow(road.source, road.node, timeout_s=60)
    ((name, body),) = road.sql(road.node, "opennebula", "SELECT name, body FROM zone_pool")
    assert name == "Renamed"
    assert "<NAME>Renamed</NAME><STATE>0</STATE>" in body
    assert body.count("<SERVER>") == 3
    assert f"<![CDATA[{endpoint(road.node)}]]>" in body
    assert endpoint(road.source) not in body
    assert "127.0.0.1:2/RPC2" in body
    attributes = dict(road.sql(road.node, "opennebula", "SELECT name, body FROM system_attributes"))
    assert attributes["RAFT_STATE"] == state
    assert attributes["X"] == "<Y/>"
    assert road.unequal() == ["system_attributes", "zone_pool"]


def test_a_batch_that_was_interrupted_is_made_again(road, monkeypatch):
    def interrupted(*_: object, **__: object) -> None:
        raise KeyboardInterrupt

    for place, name in (
        (Premigration, "apply_batch"),
        (NewNodes, "upgrade"),
        (Premigration, "_put_changed"),
        (SshCopies, "_require_in_sync"),
    ):
        road.write(_vm(30, state=1), _history(30, 0, etime=1), "DELETE FROM vm_pool WHERE oid = 31")
        with monkeypatch.context() as patch:
            patch.setattr(place, name, interrupted)
            with pytest.raises(KeyboardInterrupt):
                road.copies.follow(road.source, road.node, timeout_s=60)
        road.write(_vm(31))
        batch = road.copies.follow(road.source, road.node, timeout_s=60)
        assert batch.rows["vm_pool"] >= 1, name
        assert road.copies.differing_rows(road.source, road.node) == (), name
    assert road.unequal() == ["system_attributes", "zone_pool"]


def test_a_failing_migrator_leaves_the_copy_as_it_was(road):
    before = road.contents("opennebula")
    good = 'row["resched"] = '
    bad = f'int("no number" if row["oid"] == 40 else "0"); {good}'
    road.patch(good, bad)
    road.write(_vm(40))
    try:
        with pytest.raises(StepFailedError, match="onedb upgrade of opennebula_batch") as caught:
            road.copies.follow(road.source, road.node, timeout_s=60)
    finally:
        road.patch(bad, good)
    assert any("no number" in line for line in caught.value.details)
    assert road.contents("opennebula") == before
    road.copies.follow(road.source, road.node, timeout_s=60)
    assert road.unequal() == ["system_attributes", "zone_pool"]


def test_lists_are_written_whatever_runs(road):
    road.copies.list_alone(road.node, server=road.own)
    ((body,),) = road.sql(road.node, "opennebula", "SELECT body FROM zone_pool")
    assert body.count("<SERVER>") == 1
    assert f"<![CDATA[{endpoint(road.node)}]]>" in body
    assert "<STATE>0</STATE>" in body


def test_what_was_written_is_told_from_the_log(road):
    ((last,),) = road.sql(road.source, "opennebula", "SELECT MAX(log_index) FROM logdb")
    road.write(_document(300, 100), _document(301, 100), "DELETE FROM document_pool WHERE oid=300")
    index = road.write("UPDATE pool_control SET last_oid = 301 WHERE tablename = 'document_pool'")
    road.copies.follow(road.source, road.node, timeout_s=60)
    written = road.copies.written_since(road.node, int(last))
    assert written.records == 4
    assert written.objects == {"document_pool": 3}
    assert (written.first_at, written.last_at) == (1763800001 + int(last), 1763800000 + index)
    assert road.copies.written_since(road.node, index).records == 0
    assert road.copies.written_since(road.node, index).first_at is None


def test_the_replicas_sums_are_those_of_the_source(road):
    there = road.lab.frontends.raft.table_checksums(road.source)
    here = road.copies.replica_checksums(road.node)
    assert here[0] == there[0]
    assert here[1] == there[1]
    assert len(here[1]) > 30


def test_a_released_node_is_not_begun_anew(road):
    road.copies.set_stage(road.node, PremigrationStage.RELEASED)
    before = road.contents("opennebula")
    with pytest.raises(RefusedError, match="may have accepted writes"):
        road.copies.begin(road.node, timeout_s=60)
    assert road.contents("opennebula") == before


def _databases(road: Road) -> set[str]:
    return {name for (name,) in road.sql(road.node, "mysql", "SHOW DATABASES")}


def test_what_only_the_way_needed_goes(road):
    before = road.contents("opennebula")
    road.copies.settle(road.node)
    assert road.copies.stage(road.node) is None
    assert {name for name in _databases(road) if name.startswith("opennebula")} == {"opennebula"}
    assert road.contents("opennebula") == before
    road.copies.settle(road.node)
    for _ in range(2):
        road.copies.discard(road.node)
        assert "opennebula" not in _databases(road)


def test_the_offline_migration_migrates_the_nodes_own_database(road):
    road.lab.frontends.database.seed(road.source, [road.node], timeout_s=60)
    road.copies.list_alone(road.node, server=road.own)
    good = 'row["resched"] = '
    bad = f'int("no number" if row["oid"] == 40 else "0"); {good}'
    road.patch(good, bad)
    try:
        with pytest.raises(StepFailedError, match="ended with status 255"):
            road.copies.upgrade(road.node, timeout_s=60)
    finally:
        road.patch(bad, good)
    # What it left is not migrated a second time.
    with pytest.raises(RefusedError, match="did not complete"):
        road.copies.upgrade(road.node, timeout_s=60)
    road.lab.frontends.database.seed(road.source, [road.node], timeout_s=60)
    assert road.copies.upgrade(road.node, timeout_s=60).status == 0
    # The same again, after a run that was killed: it is migrated already.
    with pytest.raises(StepFailedError, match="loses rows of document_pool"):
        road.strict.upgrade(road.node, source=road.source, timeout_s=60)
    assert road.copies.upgrade(road.node, source=road.source, timeout_s=60).status == 0
    assert road.lab.frontends.facts(road.node).schema.shared == "7.0.0"


# The rehearsal's proof


@pytest.fixture(scope="module")
def migrations(road: Road) -> Migrations:
    return Migrations(road.nodes)


def _prove(road: Road, migrations: Migrations) -> PremigrationProof:
    """What a rehearsal does, with writes meanwhile."""
    migrations.clear(road.node)
    road.lab.frontends.database.seed(road.source, [road.node], timeout_s=60)
    assert migrations.premigrate(road.node, timeout_s=120) > 300
    held_back = road.sql(road.node, "opennebula_ahead", "SELECT COUNT(*) FROM vm_pool")
    assert int(held_back[0][0]) < VMS - 100
    road.write(
        _vm(50, state=5),
        "DELETE FROM vm_pool WHERE oid = 52",
        _vm(52),
        _history(50, 1),
        "DELETE FROM history WHERE vid = 60",
        _history(60, 0),
    )
    road.lab.frontends.raft.ship_log(road.source, road.node)
    migrations.copy(road.node, timeout_s=60)
    assert migrations.upgrade(road.node, timeout_s=120).status == 0
    return migrations.verify_premigration(road.node, timeout_s=120)


def test_a_migrator_that_goes_row_by_row_is_proven(road, migrations):
    proof = _prove(road, migrations)
    road.reports.append(f"proof: last batch {proof.seconds:.2f} s, {sum(proof.rows.values())} rows")
    assert proof.differing == ()
    assert proof.rows["vm_pool"] > 300
    assert proof.rows["history"] > 300
    assert proof.rows["document_pool"] > 10


#: What makes a row's new form depend on the others of its table: before, and after.
NUMBERING = (
    ('row["resched"] = ', '_N.append(0); row["resched"] = 10 * len(_N) + '),
    # Small tables go through the migrator whole, and are found out all the same.
    (
        'body = str(row["body"])\n        start = body.find("<REGTIME>")',
        '_N.append(0); row["group_u"] = len(_N)\n        body = str(row["body"])\n'
        '        start = body.find("<REGTIME>")',
    ),
    ("_KEPT_DOCUMENTS = ", "_N: list[int] = []\n_KEPT_DOCUMENTS = "),
)


def test_a_migrator_that_numbers_rows_is_found_out(road, migrations):
    for good, bad in NUMBERING:
        road.patch(good, bad)
    try:
        proof = _prove(road, migrations)
    finally:
        for good, bad in reversed(NUMBERING):
            road.patch(bad, good)
    assert set(proof.differing) == {f"{t}: contents differ" for t in ("vm_pool", "image_pool")}


def test_a_user_who_lists_a_vm_is_found_out_though_neither_is_in_a_sample(road, migrations):
    listing = "UPDATE user_pool SET group_u = (SELECT COUNT(*) FROM vm_pool WHERE oid = 0)"
    good = "self._add_plans()"
    bad = f'{good}; self._connection.run("{listing} WHERE oid = 0")'
    road.patch(good, bad)
    try:
        proof = _prove(road, migrations)
    finally:
        road.patch(bad, good)
    assert proof.differing == (f"user_pool: {DERIVED}",)


def test_an_interrupted_proof_is_cleared_away(road, migrations):
    migrations.premigrate(road.node, timeout_s=120)
    migrations.premigrate(road.node, timeout_s=120)
    assert migrations.clear(road.node)
    assert {name for name in _databases(road) if name.startswith("opennebula")} == {"opennebula"}
    triggers = "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = DATABASE()"
    assert road.sql(road.node, "opennebula", triggers) == [("0",)]
    assert not migrations.clear(road.node)
