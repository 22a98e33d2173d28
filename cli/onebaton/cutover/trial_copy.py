"""A rehearsal on a new node over ssh: the next release runs on copies of the zone's database.

``onedb`` and ``oned`` are tried on a copy that is migrated whole. A second copy shows whether one
can be migrated ahead of a cut-over and kept current in batches (:mod:`premigration`). It is first
migrated without a sample of its rows. Batches then bring over the sample, some rows that did not
change, and all that changed meanwhile. The result must equal the first copy, table by table. It
does not if the migrator uses one row to write another one.
"""

import base64
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from xml.etree import ElementTree

from onebaton import shell
from onebaton.cutover.new_nodes import NewNodes, body_of
from onebaton.cutover.premigration import VERSIONS, Premigration, Table, delete_sql
from onebaton.errors import StepFailedError
from onebaton.model import OnedbRun, Secret, SshTarget
from onebaton.node import oned_conf
from onebaton.node.mariadb import derive_name, proof_names, sql
from onebaton.node.raft_log import Contents, contents_of
from onebaton.zone.api import FailedCallError, decode, encode

#: For dropping large databases, and for reading a whole pool.
LONG_TIMEOUT_S = 1800.0

#: How many rows of a table are left out at first. As many others are brought over unchanged.
SAMPLE = 200
#: Rows of a table in the last batch, whose time is measured: about as many as in a cut-over.
LAST_SAMPLE = 5
#: Smallest distance between two rows of a sample, in the order of the key.
APART = 4
#: Tables of which no row is left out.
NO_SAMPLE = (
    # Without the highest id of a pool, a migrator may begin to count anew.
    "pool_control",
    # Raft's state belongs to each server alone, and each setting exists once.
    "system_attributes",
    # Without its zone no release starts or migrates.
    "zone_pool",
    # Its last records say how far the copy is, and its first one differs between servers. Batches
    # bring over what is written meanwhile anyway.
    "logdb",
)

#: Arguments of pools that are listed by owner and range: of all owners, from first to last.
_ALL = (-2, -1, -1)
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
    """Whether a copy migrated ahead equals one that is migrated whole at the same log index.

    :param differing: tables that differ, in order, each with the difference; empty if equal.
    :param rows: number of rows that batches brought over, by table, with deleted ones.
    :param seconds: duration of the last batch, which is as small as in a cut-over.
    """

    differing: tuple[str, ...]
    rows: Mapping[str, int]
    seconds: float


class Migrations:
    """Runs the next release on copies of a new node's seeded database.

    Every call may be repeated after a crash.
    """

    def __init__(self, nodes: NewNodes) -> None:
        self._nodes = nodes
        self._warm = nodes.database.name
        self._copy = derive_name(self._warm, "_rehearsal")
        self._names = proof_names(self._warm)

    def clear(self, host: SshTarget) -> bool:
        """Remove what a rehearsal left, but not the seeded database; say whether there was any."""
        names = self._names
        text = shell.script(
            "cutover/trial_clear.sh",
            vips=self._nodes.vips,
            user=self._nodes.database.user,
            warm=names.warm,
            copies=f"{self._copy} {names.migrated} {names.notes} {names.batch}",
        )
        what = "clearing away a rehearsal"
        return self._nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S).strip() == "cleared"

    def database_bytes(self, host: SshTarget) -> int:
        """Size of a machine's OpenNebula database on its disk; 0 if there is none."""
        text = shell.script("cutover/database_size.sh", database=self._warm)
        said = self._nodes.run(host, text, "measuring the database")
        return max(int(size) for size in said.split())

    def ask_version(self, host: SshTarget) -> tuple[int, list[str]]:
        """Exit status and output of ``onedb version`` for the seeded database."""
        said = self._nodes.run(host, shell.script("cutover/ask_version.sh"), "asking onedb version")
        status, *lines = said.splitlines()
        return int(status), [line for line in lines if line]

    def copy(self, host: SshTarget, *, timeout_s: float) -> None:
        """Make a new copy, to be migrated whole."""
        self._begin(host)
        self._nodes.copy_database(host, self._warm, self._copy, timeout_s=timeout_s)

    def contents(self, host: SshTarget) -> Contents:
        return contents_of(self._nodes.open_database(host, self._copy))

    def secret_files(self, host: SshTarget) -> Mapping[str, str]:
        """SHA-256 of each file in ``/var/lib/one/.one``, by its path there."""
        text = """cd /var/lib/one/.one 2>/dev/null || exit 0
find . -type f -printf '%P\\0' | sort -z | xargs -0 -r sha256sum"""
        said = self._nodes.run(host, text, "listing secrets")
        pairs = [line.split(maxsplit=1) for line in said.splitlines()]
        return {name: digest for digest, name in pairs}

    def upgrade(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        """Run ``onedb upgrade`` on the copy; a failure is returned, not raised."""
        return self._nodes.onedb(host, "upgrade --no-backup -v", self._copy, timeout_s=timeout_s)

    def fsck(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        """Run ``onedb fsck`` on the copy without repairs; a failure is returned, not raised."""
        # Without --dry it would dump the database first, with its password on a command line.
        return self._nodes.onedb(host, "fsck --dry -v", self._copy, timeout_s=timeout_s)

    def start_fenced(self, host: SshTarget, *, outside: str, timeout_s: float) -> float:
        """Start ``oned`` on the copy, alone and cut off from the network.

        :param outside: an address to test the fence with: it must not be reached.
        :returns: seconds from the start to its first answer.
        :raises DeadlineError: if its API does not listen in time.
        :raises StepFailedError: if the fence does not hold, or ``oned`` ends instead.
        """
        found = self._nodes.run(host, "base64 -w 0 /etc/one/oned.conf", "reading oned.conf")
        conf = on_the_copy(base64.b64decode(found).decode("utf-8", "surrogateescape"), self._copy)
        self._nodes.fence(host, "onebaton_rehearsal", outside=(outside,))
        text = shell.script(
            "cutover/trial_start.sh", port=self._nodes.port, timeout_ms=f"{timeout_s * 1000:.0f}"
        )
        stdin = base64.b64encode(conf.encode("utf-8", "surrogateescape")) + b"\n"
        said = self._nodes.start_fenced(host, text, stdin=stdin, timeout_s=timeout_s)
        return int(said.strip().removeprefix("ms=")) / 1000

    def read_pools(
        self, host: SshTarget, session: Secret, tables: Mapping[str, int]
    ) -> Mapping[str, int]:
        """Read every pool that has a table, through the fenced ``oned``.

        :param session: ``user:password``.
        :param tables: the copy's tables, with their numbers of rows.
        :returns: number of objects in the answer, by the pool's table.
        :raises StepFailedError: if a pool cannot be read.
        """
        answered = {
            table: self._pool(host, session, method, arguments)
            for table, (method, arguments) in POOLS.items()
            if table in tables
        }
        if _DOCUMENTS in tables:
            types = self._nodes.open_database(host, self._copy).rows(
                f"SELECT DISTINCT type FROM {_DOCUMENTS}",  # noqa: S608 - a constant
                what="listing types of documents",
                timeout_s=LONG_TIMEOUT_S,
            )
            answered[_DOCUMENTS] = sum(
                self._pool(host, session, "documentpool.info", (*_ALL, int(kind)))
                for (kind,) in types
            )
        return answered

    def migrate_ahead(self, host: SshTarget, *, timeout_s: float) -> int:
        """Make a second copy without a sample of the rows, and migrate it.

        From now until :meth:`clear`, triggers note which rows of the seeded database change.

        :returns: number of rows left out.
        :raises StepFailedError: if the migrator fails.
        """
        self._begin(host)
        with Premigration.open(self._nodes, host, self._names, timeout_s=timeout_s) as copy:
            tables = [table for table in copy.note_changes() if table.name not in NO_SAMPLE]
            copy.duplicate()
            self._sample(copy, tables, limit=SAMPLE, offset=1)
            held_back = copy.noted()
            deletions = [
                delete_sql(self._names, table, self._names.migrated)
                for table in tables
                if table.name in held_back
            ]
            if deletions:
                copy.session.rows(";\n".join(deletions), what="holding rows back")
            copy.upgrade()
            copy.make_ready()
        return sum(held_back.values())

    def prove_ahead(self, host: SshTarget, *, timeout_s: float) -> PremigrationProof:
        """Complete that copy in batches, and compare it with the one that was migrated whole.

        The whole one has to be copied after :meth:`migrate_ahead`, and the zone's log must not have
        been shipped since. A difference is an answer, not an error.

        :raises StepFailedError: if the migrator fails, or nothing was migrated ahead.
        """
        names = self._names
        rows = Counter[str]()
        with Premigration.open(self._nodes, host, names, timeout_s=timeout_s) as copy:
            for limit in (SAMPLE, LAST_SAMPLE):
                self._sample(copy, copy.tables(), limit=limit, offset=0)
                copy.make_ready()
                begin = time.monotonic()
                rows.update(copy.bring()[0])
                seconds = time.monotonic() - begin
        ahead, whole = (
            self._nodes.open_database(host, name) for name in (names.migrated, self._copy)
        )
        found = differences(contents_of(ahead), contents_of(whole))
        return PremigrationProof(tuple(found), dict(sorted(rows.items())), seconds)

    def _begin(self, host: SshTarget) -> None:
        text = shell.script("cutover/trial_begin.sh", copy=self._copy)
        self._nodes.run(host, text, "beginning a rehearsal")

    def _sample(
        self, copy: Premigration, tables: Sequence[Table], *, limit: int, offset: int
    ) -> None:
        statements = [
            sample_sql(self._names.notes, self._warm, table, limit=limit, offset=offset)
            for table in tables
            if table.key
        ]
        if statements:
            copy.session.rows(";\n".join(statements), what="choosing a sample of rows")

    def _pool(self, host: SshTarget, session: Secret, method: str, arguments: Sequence[int]) -> int:
        """Number of objects in the fenced ``oned``'s answer for a pool."""
        body = encode(f"one.{method}", (session.reveal(), *arguments))
        answer = self._nodes.ask(host, body, timeout_s=LONG_TIMEOUT_S)
        try:
            return objects_in(str(decode(body_of(answer))[1]))
        except FailedCallError as failed:
            problem = failed.text
        except ElementTree.ParseError as error:
            problem = f"its answer is no XML ({error})"
        raise StepFailedError(
            f"reading one.{method} of the migrated copy on {host.name} failed",
            details=[problem.replace(session.reveal().partition(":")[2], "***")],
            resolution="The next release cannot serve this database as it is: look for this "
            "call in its issues, and do not cut over before.",
        )


def sample_sql(notes: str, warm: str, table: Table, *, limit: int, offset: int) -> str:
    """Note at most ``limit`` rows, spread evenly over the table in the order of its key.

    The first row is left out, because OpenNebula may need it (the user oneadmin, the default
    cluster). Each ``offset`` below :data:`APART` chooses other rows. Some rows are in no sample, so
    that what the migrator made of them at first is compared as well.
    """
    return sql(
        "cutover/note_sample.sql",
        notes=notes,
        warm=warm,
        table=table.name,
        key=table.key,
        apart=APART,
        limit=limit,
        offset=offset,
    )


def differences(ahead: Contents, whole: Contents) -> list[str]:
    """Tables that differ, each with the difference."""
    found = []
    for name in sorted({*ahead.rows, *whole.rows} - set(VERSIONS)):
        if name not in ahead.rows or name not in whole.rows:
            found.append(f"{name}: only {'ahead' if name in ahead.rows else 'in the whole'}")
        elif ahead.shapes[name] != whole.shapes[name]:
            found.append(f"{name}: other columns")
        elif ahead.rows[name] != whole.rows[name]:
            found.append(f"{name}: {ahead.rows[name]} rows instead of {whole.rows[name]}")
        elif ahead.sums[name] is None or ahead.sums[name] != whole.sums[name]:
            found.append(f"{name}: other contents")
    return found


def objects_in(pool: str) -> int:
    """Number of objects in a pool's listing, without the quotas that users and groups have there.

    :raises ElementTree.ParseError: if it is no XML.
    """
    root = ElementTree.fromstring(pool)  # noqa: S314 - of the node's own oned
    return len(root.findall(root.tag.removesuffix("_POOL")))


def on_the_copy(conf: str, copy: str) -> str:
    """Change an ``oned.conf`` to use the copy, and remove Raft's hooks, which move the virtual IP.

    :raises ConfigSyntaxError: if it cannot be read.
    """
    text = oned_conf.set_attribute(conf, "DB", "DB_NAME", copy, file="oned.conf")
    hooks = [
        statement
        for statement in oned_conf.parse(text, file="oned.conf")
        if statement.name in ("RAFT_LEADER_HOOK", "RAFT_FOLLOWER_HOOK")
    ]
    for statement in reversed(hooks):
        text = text[: statement.start] + text[statement.end :]
    return text
