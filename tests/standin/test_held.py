"""What a cut-over by a held stand-by relies on is so in the stand-in as it is in the real one.

Source: the measured notes, "The held stand-by". A server of the next release runs on a migrated
copy of the zone, with a server list in which it cannot win, while its database is changed
underneath it.
"""

from __future__ import annotations

import base64
import os
import subprocess
import time
import zlib
from collections.abc import Iterator
from dataclasses import dataclass

import pytest
from tests.standin.harness import (
    CANDIDATE,
    FOLLOWER,
    HERE,
    LEADER,
    QUICK,
    HarnessError,
    MariaDB,
    Server,
    call,
    free_port,
    mariadb,
    wait_for,
    zone,
)

pytestmark = [pytest.mark.integration, pytest.mark.long]

_NOWHERE = "http://127.0.0.1:1/RPC2"
_NOT_FEDERATED = "18446744073709551615"
_SYSTEM_PYTHON = "/usr/bin/python3"
_EARLY_SIGNALS = 300


@pytest.fixture(scope="module")
def database() -> Iterator[MariaDB]:
    try:
        with mariadb() as started:
            yield started
    except HarnessError as error:
        pytest.fail(str(error), pytrace=False)


@dataclass(frozen=True, slots=True)
class Held:
    """The zone's one server, and the stand-by beside it."""

    old: Server
    member: Server

    def let_go(self) -> None:
        """The list: itself alone; and a heartbeat, so that it stands with this list."""
        _list(self.member, [(5, self.member.endpoint)])
        assert self.member.heartbeat(self.member.raft_status()["TERM"] + 1)[0] is True

    def wait_until_it_leads(self) -> None:
        wait_for(lambda: self.member.raft_status()["STATE"] == LEADER, "the stand-by to lead")


def _list(server: Server, servers: list[tuple[int, str]]) -> None:
    """Write the servers into ``zone_pool``, past the server that runs on it."""
    pool = "".join(
        f"<SERVER><ENDPOINT>{endpoint}</ENDPOINT><ID>{number}</ID><NAME>h{number}</NAME></SERVER>"
        for number, endpoint in servers
    )
    body = server.database.sql("SELECT body FROM zone_pool WHERE oid = 0", server.name)[0][0]
    head = body[: body.index("<SERVER_POOL>")]
    server.database.sql(
        f"UPDATE zone_pool SET body = '{head}<SERVER_POOL>{pool}</SERVER_POOL></ZONE>'",
        server.name,
    )


@pytest.fixture
def held(database: MariaDB) -> Iterator[Held]:
    """A stand-by that is held: a candidate that cannot win, with a hook that cannot run."""
    with zone(database, size=1, election_timeouts_ms=(1000,)) as started:
        (old,) = started.servers
        assert old.write("before")[0] is True
        member = Server(
            database,
            old.folder.parent / "next",
            free_port(),
            f"{old.name}_next",
            release="7.0.2",
            server_id=5,
            raft={"ELECTION_TIMEOUT_MS": 1000},
            delays=dict(QUICK),
        )
        hook = member.folder / "hook"
        member.extra = f'RAFT_LEADER_HOOK = [ COMMAND = "{hook}", ARGUMENTS = "leader" ]\n'
        database.copy(old.name, member.name)
        try:
            member.configure()
            hook.write_text(f"#!/bin/sh\ntouch {member.folder}/led\n")
            upgraded = member.tool("onedb", "upgrade", "--no-backup", ONE_XMLRPC=_NOWHERE)
            assert upgraded.returncode == 0, upgraded.stdout + upgraded.stderr
            _list(member, [(5, member.endpoint), (6, _NOWHERE), (7, "http://127.0.0.1:2/RPC2")])
            member.start()
            wait_for(lambda: member.raft_status()["STATE"] == CANDIDATE, "a candidate")
            yield Held(old, member)
        finally:
            member.kill()
            database.sql(f"DROP DATABASE IF EXISTS {member.name}")


def test_it_is_harmless_until_it_is_let_go(held: Held) -> None:
    term = held.old.raft_status()["TERM"]
    answer = held.member.write("no")
    assert answer[1:3] == [
        "[one.document.allocate] Cannot process request, oned cluster in election mode",
        8192,
    ]
    time.sleep(3)
    assert held.member.raft_status()["STATE"] == CANDIDATE
    assert not (held.member.folder / "led").exists()
    assert held.old.write("meanwhile")[0] is True
    assert held.old.raft_status()["TERM"] == term
    held.old.kill()
    held.let_go()
    wait_for(lambda: held.member.write("after")[0], "a write by the stand-by")


def test_what_is_changed_underneath_it_is_what_it_leads_with(held: Held) -> None:
    member, database = held.member, held.member.database
    # A user, a rule, the last id given, and the records of the log they came with.
    index = member.raft_status()["LOG_INDEX"]
    digest = database.sql("SELECT SHA2('underneath', 256)")[0][0]
    body = (
        "<USER><ID>77</ID><GID>0</GID><GROUPS><ID>0</ID></GROUPS><GNAME>oneadmin</GNAME>"
        f"<NAME>late</NAME><PASSWORD>{digest}</PASSWORD><AUTH_DRIVER>core</AUTH_DRIVER>"
        "<ENABLED>1</ENABLED><TEMPLATE></TEMPLATE></USER>"
    )
    sqlcmd = base64.b64encode(zlib.compress(b"UPDATE t SET a = 1")).decode()
    database.sql(
        "INSERT INTO user_pool (oid, name, body, uid, gid) VALUES "
        f"(77, 'late', '{body}', 77, 0);"
        "INSERT INTO acl (oid, userset, resource, rights, zone) VALUES (41, 1, 2, 4, 8);"
        "REPLACE INTO pool_control (tablename, last_oid) VALUES ('document_pool', 500);"
        "INSERT INTO logdb (log_index, term, sqlcmd, timestamp, fed_index, applied) VALUES "
        + ",".join(
            f"({index + step}, 9, '{sqlcmd}', 1, {_NOT_FEDERATED}, '1')" for step in (1, 2, 3)
        ),
        member.name,
    )
    held.old.kill()
    held.let_go()
    held.wait_until_it_leads()
    assert member.raft_status()["COMMIT"] == index + 3
    answer = call(
        member.endpoint, "one.document.allocate", "<T><NAME>n</NAME></T>", 999,
        secret="late:underneath",
    )  # fmt: skip
    assert answer[:2] == [True, 501]
    assert member.raft_status()["LOG_INDEX"] == index + 5
    assert "<ID>41</ID>" in member.call("one.acl.info")[1]


def test_a_candidate_reads_its_list_at_the_start_and_not_on_the_way(held: Held) -> None:
    _list(held.member, [(5, held.member.endpoint)])
    # Several rounds of the same candidacy, all with the list it began with.
    time.sleep(3)
    assert held.member.raft_status()["STATE"] == CANDIDATE
    begun = time.monotonic()
    assert held.member.heartbeat(held.member.raft_status()["TERM"] + 1)[0] is True
    held.wait_until_it_leads()
    # One election timeout, or what is left of the pause before the next round.
    assert time.monotonic() - begun > 0.8


def test_a_heartbeat_of_its_own_term_will_do_and_an_older_one_not(held: Held) -> None:
    member = held.member
    assert member.heartbeat(0)[0] is False
    assert member.raft_status()["STATE"] == CANDIDATE

    # The term rises with each round: one of them is still its own when it arrives.
    def heard() -> bool:
        said = bool(member.heartbeat(member.raft_status()["TERM"])[0])
        return said and member.raft_status()["STATE"] == FOLLOWER

    wait_for(heard, "a heartbeat of its own term to be heard")


def test_a_hook_that_cannot_run_is_logged_and_harms_nothing(held: Held) -> None:
    held.old.kill()
    held.let_go()
    wait_for(lambda: held.member.write("led")[0], "a write by the stand-by")
    wait_for(lambda: "Executing Hook: RAFT_LEADER_HOOK" in held.member.log, "the log to tell of it")
    assert not (held.member.folder / "led").exists()


def test_its_lock_file_may_be_moved_away(held: Held) -> None:
    member = held.member
    aside = member.lock_file.with_name("aside")
    member.lock_file.rename(aside)
    held.old.kill()
    held.let_go()
    wait_for(lambda: member.write("unlocked")[0], "a write by the stand-by")
    member.stop()
    assert not member.lock_file.exists()
    assert aside.exists()


def test_other_databases_are_migrated_beside_it(held: Held) -> None:
    member = held.member
    other = f"{member.name}_other"
    named = ("-S", "localhost", "-u", "oneadmin", "-d", other, "--no-backup")
    secret = {"ONE_DB_PASSWORD": "oneadmin"}
    member.database.copy(held.old.name, other)
    try:
        locked = member.tool("onedb", "upgrade", *named, ONE_XMLRPC=_NOWHERE, **secret)
        assert locked.returncode == 255
        assert "Lock file found" in locked.stderr
        member.lock_file.unlink()
        # The stand-by itself answers no such call before it leads.
        leader = held.old.endpoint
        answering = member.tool("onedb", "upgrade", *named, ONE_XMLRPC=leader, **secret)
        assert answering.returncode == 255
        assert "OpenNebula found listening" in answering.stderr
        done = member.tool("onedb", "upgrade", *named, ONE_XMLRPC=_NOWHERE, **secret)
        assert done.returncode == 0, done.stderr
        version = "SELECT version FROM local_db_versioning ORDER BY oid DESC LIMIT 1"
        assert member.database.sql(version, other) == [["7.0.0"]]
        assert member.raft_status()["STATE"] == CANDIDATE
    finally:
        member.database.sql(f"DROP DATABASE {other}")


def test_a_signal_to_stop_is_heard_at_any_moment() -> None:
    """Also in the moment before the server waits for it: it was missed in 4 of 100 tries."""
    script = f"""
import os, signal, sys, threading, time
sys.path.insert(0, {str(HERE)!r})
from oned.daemon import _stop_signals

for number in range({_EARLY_SIGNALS}):
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        told = _stop_signals()
        threading.Thread(target=os.write, args=(writing, b"x")).start()
        os.read(told, 1)
        os._exit(0)
    os.read(reading, 1)
    os.kill(child, signal.SIGTERM)
    deadline = time.monotonic() + 20
    while not os.waitpid(child, os.WNOHANG)[0]:
        if time.monotonic() > deadline:
            os.kill(child, signal.SIGKILL)
            sys.exit(f"signal {{number}} was missed")
        time.sleep(0.0005)
    os.close(reading)
    os.close(writing)
"""
    done = subprocess.run(
        [_SYSTEM_PYTHON, "-c", script],
        env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
