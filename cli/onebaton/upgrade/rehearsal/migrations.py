"""A rehearsal on a new node over ssh: the next release runs on copies of the zone's database.

``onedb`` and ``oned`` are tested on a copy that is migrated whole. A second copy shows whether
batches can keep a copy current (:mod:`premigration`). It is first migrated without a sample of its
rows. Batches then transfer the sample, some unchanged rows, and all changed ones. The result must
equal the first copy, table by table; it differs if the migrator uses one row to write another.
"""

import base64
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from xml.etree import ElementTree

from onebaton.core import shell
from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.views import ObjectRow
from onebaton.machines.node import oned_conf
from onebaton.machines.node.database.digests import Contents, contents_of
from onebaton.machines.node.database.mariadb import derive_name, rehearsal_names, sql
from onebaton.machines.node.database.tables import Table, read_tables
from onebaton.machines.node.migration.change_log import delete_sql
from onebaton.machines.node.migration.new_nodes import NewNodes, read_onedb
from onebaton.machines.node.migration.rpc import post_on_node
from onebaton.machines.oned.api import DONE, FailedCallError, decode
from onebaton.supervisor.xmlrpc_requests import encode
from onebaton.upgrade.cutover.nodes.premigration import DERIVED, VERSIONS, Premigration

#: For dropping large databases, and for reading a whole pool.
LONG_TIMEOUT_S = 1800.0

#: How many removed objects of a pool are named.
NAMED_OBJECTS = 1000
#: Rows of a table that are left out at first. As many others are transferred unchanged.
SAMPLE = 200
#: Rows of a table in the last batch, whose time is measured: about as many as in a cut-over.
LAST_SAMPLE = 5
#: Smallest distance between two rows of a sample, in the order of the key.
SPACING = 4
#: Tables of which no row is left out.
NO_SAMPLE = (
    # Without the highest id of a pool, a migrator may restart counting.
    "pool_control",
    # Raft's state belongs to each server alone, and each setting exists once.
    "system_attributes",
    # Without its zone no release starts or migrates.
    "zone_pool",
    # Its last records give the copy's position, and its first one differs between servers. Batches
    # transfer new records anyway.
    "logdb",
)

#: Arguments of pools that are listed by owner and range: of all owners, from first to last.
_ALL = (-2, -1, -1)
#: Objects in one request to such a pool. A whole one may not fit into memory.
PAGE = 2000
#: Each pool's call and arguments by its table (OpenNebula's documentation, "XML-RPC API").
#: Documents are missing here, because they are listed by type.
POOLS: Mapping[str, tuple[str, tuple[int, ...]]] = {
    "acl": ("acl.info", ()),
    "backupjob_pool": ("backupjobpool.info", _ALL),
    "cluster_pool": ("clusterpool.info", ()),
    "datastore_pool": ("datastorepool.info", ()),
    "group_pool": ("grouppool.info", ()),
    "hook_pool": ("hookpool.info", _ALL),
    "host_pool": ("hostpool.info", ()),
    "image_pool": ("imagepool.info", _ALL),
    "marketplace_pool": ("marketpool.info", _ALL),
    "marketplaceapp_pool": ("marketapppool.info", _ALL),
    "network_pool": ("vnpool.info", _ALL),
    "secgroup_pool": ("secgrouppool.info", _ALL),
    "template_pool": ("templatepool.info", _ALL),
    "user_pool": ("userpool.info", ()),
    "vdc_pool": ("vdcpool.info", ()),
    # -2: in any state, also DONE.
    "vm_pool": ("vmpool.info", (*_ALL, -2)),
    "vmgroup_pool": ("vmgrouppool.info", _ALL),
    "vn_template_pool": ("vntemplatepool.info", _ALL),
    "vrouter_pool": ("vrouterpool.info", _ALL),
    "zone_pool": ("zonepool.info", ()),
}
_DOCUMENTS = "document_pool"


@dataclass(frozen=True, slots=True)
class PremigrationProof:
    """Whether a premigrated copy equals one that is migrated whole at the same log index.

    :param differing: tables that differ, in order, each with the difference; empty if equal.
    :param rows: number of transferred rows by table, including deleted ones.
    :param seconds: duration of the last batch, which is as small as in a cut-over.
    """

    differing: tuple[str, ...]
    rows: Mapping[str, int]
    seconds: float


class Migrations:
    """Runs the next release on copies of a node's seeded database; every call is idempotent."""

    def __init__(self, nodes: NewNodes) -> None:
        self._nodes = nodes
        self._replica = nodes.database.name
        self._copy = derive_name(self._replica, "_rehearsal")
        self._names = rehearsal_names(self._replica)

    def clear(self, host: SshTarget) -> bool:
        """Remove a rehearsal's leftovers, except the seeded database; True if there were any."""
        names = self._names
        text = self._nodes.script(
            "upgrade/rehearsal/clear.sh",
            replica=names.replica,
            copies=f"{self._copy} {names.migrated} {names.change_log} {names.batch}",
        )
        what = "cleaning up a rehearsal"
        return self._nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S).strip() == "cleared"

    def database_bytes(self, host: SshTarget) -> int:
        text = self._nodes.script("upgrade/rehearsal/database_size.sh")
        output = self._nodes.run(host, text, "measuring the database")
        return max(int(size) for size in output.split())

    def ask_version(self, host: SshTarget) -> tuple[int, list[str]]:
        output = self._nodes.run(
            host, shell.script("upgrade/rehearsal/ask_version.sh"), "asking onedb version"
        )
        status, *lines = output.splitlines()
        return int(status), [line for line in lines if line]

    def copy(self, host: SshTarget, *, timeout_s: float) -> None:
        self._begin(host)
        self._nodes.copy_database(host, self._replica, self._copy, timeout_s=timeout_s)

    def contents(self, host: SshTarget) -> Contents:
        return contents_of(self._nodes.open_database(host, self._copy))

    def secret_files(self, host: SshTarget) -> Mapping[str, str]:
        text = """cd /var/lib/one/.one 2>/dev/null || exit 0
find . -type f -printf '%P\\0' | sort -z | xargs -0 -r sha256sum"""
        output = self._nodes.run(host, text, "listing secrets")
        pairs = [line.split(maxsplit=1) for line in output.splitlines()]
        return {name: digest for digest, name in pairs}

    def upgrade(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        """Run ``onedb upgrade`` on the copy; a failure is returned, not raised."""
        return self._nodes.onedb(host, "upgrade --no-backup -v", self._copy, timeout_s=timeout_s)

    def fsck(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        """Run ``onedb fsck`` on the copy without repairs; a failure is returned, not raised."""
        # Without --dry it would dump the database first, with its password on a command line.
        return self._nodes.onedb(host, "fsck --dry -v", self._copy, timeout_s=timeout_s)

    def fsck_production(self, source: SshTarget, *, timeout_s: float) -> OnedbRun:
        """The same by the old release, on the zone's own database."""
        text = shell.script("upgrade/rehearsal/production_fsck.sh")
        return read_onedb(self._nodes.run(source, text, "onedb fsck --dry", timeout_s=timeout_s))

    def list_removed(self, host: SshTarget) -> tuple[ObjectRow, ...]:
        """The objects that the migration of the copy has ended or dropped, up to a limit a pool."""
        replica, copy, limit = self._replica, self._copy, NAMED_OBJECTS
        with self._nodes.own(host).session(timeout_s=LONG_TIMEOUT_S) as session:
            before, after = read_tables(session, replica, copy)
            statements = [
                sql(
                    "upgrade/rehearsal/removed_objects.sql",
                    table=name,
                    replica=replica,
                    copy=copy,
                    limit=limit,
                )
                for name, table in before.items()
                if name in after and {"oid", "name"} <= table.shape.keys()
            ]
            statements.append(
                sql(
                    "upgrade/rehearsal/ended_machines.sql",
                    done=DONE,
                    replica=replica,
                    copy=copy,
                    limit=limit,
                )
            )
            rows = session.rows(";\n".join(statements), what="listing removed objects")
        return tuple(ObjectRow(table, int(oid), name, change) for table, oid, name, change in rows)

    def start_fenced(self, host: SshTarget, *, outside: str, timeout_s: float) -> float:
        """Start ``oned`` on the copy, fenced off from ``outside``; return the seconds it took."""
        found = self._nodes.run(host, "base64 -w 0 /etc/one/oned.conf", "reading oned.conf")
        conf = conf_for_copy(base64.b64decode(found).decode("utf-8", "surrogateescape"), self._copy)
        self._nodes.fence(host, "onebaton_rehearsal", outside=(outside,))
        text = self._nodes.script(
            "upgrade/rehearsal/start_oned.sh", timeout_ms=f"{timeout_s * 1000:.0f}"
        )
        stdin = base64.b64encode(conf.encode("utf-8", "surrogateescape")) + b"\n"
        output = self._nodes.start_fenced(host, text, stdin=stdin, timeout_s=timeout_s)
        return int(output.strip().removeprefix("ms=")) / 1000

    def read_pools(
        self, host: SshTarget, session: Secret, tables: Mapping[str, int]
    ) -> Mapping[str, int]:
        """Read each pool that has one of the ``tables``; return the number of objects by table.

        :param tables: number of rows by table.
        """

        def count(method: str, arguments: tuple[int, ...], rows: int) -> int:
            return sum(self._pool(host, session, method, page) for page in pages(arguments, rows))

        answered = {
            table: count(method, arguments, tables[table])
            for table, (method, arguments) in POOLS.items()
            if table in tables
        }
        if _DOCUMENTS in tables:
            types = self._nodes.open_database(host, self._copy).rows(
                f"SELECT type, COUNT(*) FROM {_DOCUMENTS} GROUP BY type",  # noqa: S608 - a constant
                what="listing types of documents",
                timeout_s=LONG_TIMEOUT_S,
            )
            answered[_DOCUMENTS] = sum(
                count("documentpool.info", (*_ALL, int(kind)), int(rows)) for kind, rows in types
            )
        return answered

    def premigrate(self, host: SshTarget, *, timeout_s: float) -> int:
        """Create and migrate a second copy without a sample of the rows; return the sample's size.

        Until :meth:`clear`, triggers record which rows of the seeded database change.
        """
        self._begin(host)
        with Premigration.open(self._nodes, host, self._names, timeout_s=timeout_s) as copy:
            tables = [table for table in copy.track_changes() if table.name not in NO_SAMPLE]
            copy.duplicate()
            self._sample(copy, tables, limit=SAMPLE, offset=1)
            held_back = copy.noted()
            deletions = [
                delete_sql(self._names, table, self._names.migrated)
                for table in tables
                if table.name in held_back
            ]
            if deletions:
                copy.session.rows(";\n".join(deletions), what="setting sample rows aside")
            copy.upgrade()
            copy.make_ready()
        return sum(held_back.values())

    def verify_premigration(self, host: SshTarget, *, timeout_s: float) -> PremigrationProof:
        """Complete that copy in batches, and compare it with the one that was migrated whole.

        The whole one must be copied after :meth:`premigrate`, and the zone's log must not have
        been shipped since. A difference is a result, not an error.
        """
        names = self._names
        rows = Counter[str]()
        with Premigration.open(self._nodes, host, names, timeout_s=timeout_s) as copy:
            for limit in (SAMPLE, LAST_SAMPLE):
                self._sample(copy, copy.tables(), limit=limit, offset=0)
                copy.make_ready()
                begin = time.monotonic()
                rows.update(copy.apply_batch()[0])
                seconds = time.monotonic() - begin
            # The samples may have missed the rows concerned.
            derived = [f"{name}: {DERIVED}" for name in copy.find_derived()]
        premigrated, whole = (
            self._nodes.open_database(host, name) for name in (names.migrated, self._copy)
        )
        found = differences(contents_of(premigrated), contents_of(whole))
        return PremigrationProof(tuple(found or derived), dict(sorted(rows.items())), seconds)

    def _begin(self, host: SshTarget) -> None:
        text = shell.script("upgrade/rehearsal/begin.sh", copy=self._copy)
        self._nodes.run(host, text, "beginning a rehearsal")

    def _sample(
        self, copy: Premigration, tables: Sequence[Table], *, limit: int, offset: int
    ) -> None:
        statements = [
            sample_sql(self._names.change_log, self._replica, table, limit=limit, offset=offset)
            for table in tables
            if table.key
        ]
        if statements:
            copy.session.rows(";\n".join(statements), what="choosing a sample of rows")

    def _pool(self, host: SshTarget, session: Secret, method: str, arguments: Sequence[int]) -> int:
        body = encode(f"one.{method}", (session.reveal(), *arguments))
        try:
            answer = post_on_node(self._nodes, host, body, LONG_TIMEOUT_S)
            return count_objects(str(decode(answer)[1]))
        except FailedCallError as failed:
            problem = failed.text
        except ElementTree.ParseError as error:
            problem = f"its response is not XML ({error})"
        raise StepFailedError(
            f"reading one.{method} of the migrated copy on {host.name} failed",
            details=[problem.replace(session.reveal().partition(":")[2], "***")],
            resolution="The next release cannot serve this database: search its issues for this "
            "call before you cut over.",
        )


def sample_sql(change_log: str, replica: str, table: Table, *, limit: int, offset: int) -> str:
    """Note at most ``limit`` rows, spread evenly over the table in the order of its key.

    The first row is left out, because OpenNebula may need it (the user oneadmin, the default
    cluster). Each ``offset`` below :data:`SPACING` selects other rows. Some rows are in no sample,
    so that the result of the first migration is compared as well.
    """
    return sql(
        "upgrade/rehearsal/note_sample.sql",
        change_log=change_log,
        replica=replica,
        table=table.name,
        key=table.key,
        apart=SPACING,
        limit=limit,
        offset=offset,
    )


def differences(premigrated: Contents, whole: Contents) -> list[str]:
    found = []
    for name in sorted({*premigrated.rows, *whole.rows} - set(VERSIONS)):
        if name not in premigrated.rows or name not in whole.rows:
            found.append(
                f"{name}: only {'premigrated' if name in premigrated.rows else 'in the whole'}"
            )
        elif premigrated.shapes[name] != whole.shapes[name]:
            found.append(f"{name}: columns differ")
        elif premigrated.rows[name] != whole.rows[name]:
            found.append(f"{name}: {premigrated.rows[name]} rows instead of {whole.rows[name]}")
        elif premigrated.sums[name] != whole.sums[name]:
            found.append(f"{name}: contents differ")
    return found


def pages(arguments: tuple[int, ...], rows: int) -> list[tuple[int, ...]]:
    """The arguments of each request for a pool that should have ``rows`` objects."""
    if arguments[: len(_ALL)] != _ALL:
        return [arguments]
    # A negative end is the size of a page. The last one has room for an object too many.
    owners, rest = _ALL[0], arguments[len(_ALL) :]
    return [(owners, start, -PAGE, *rest) for start in range(0, rows + 1, PAGE)]


def count_objects(pool: str) -> int:
    """Number of objects in a pool's listing, without the quotas of users and groups."""
    root = ElementTree.fromstring(pool)  # noqa: S314 - of the node's own oned
    return len(root.findall(root.tag.removesuffix("_POOL")))


def conf_for_copy(conf: str, copy: str) -> str:
    """An ``oned.conf`` that uses the copy, without Raft's hooks, which move the virtual IP."""
    text = oned_conf.set_attribute(conf, "DB", "DB_NAME", copy, file="oned.conf")
    return oned_conf.without(oned_conf.without(text, "RAFT_LEADER_HOOK"), "RAFT_FOLLOWER_HOOK")
