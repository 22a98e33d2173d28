"""A change of the schema on a living zone, under writes of every pool, forth and back and forth.

One zone, whose tests build on each other in the order in which they stand here.
"""

import json
import shutil
import signal
import time
from xml.etree import ElementTree as ET

import pytest
from tests.e2e.churn import Churn
from tests.e2e.clients import Clients, clients, prove
from tests.e2e.conftest import LATEST, OLD, wait_whole
from tests.e2e.conftest import NEXT_SCHEMA as NEXT
from tests.e2e.lab import Lab, Members
from tests.e2e.running import Outcome, run, running, wait_until
from tests.e2e.traffic import DOCUMENT_TYPE

pytestmark = pytest.mark.e2e

CHANGES, REFUSED = 3, 4
#: What the migrator to 7.0 drops: documents that are not OneFlow's.
LOST = "document_pool"
ACCEPTED = ("--accept-loss", LOST)
FOREIGN_DOCUMENTS = 5
#: The stand-in's migrator, and what makes each row's new form depend on the others of its table.
MIGRATOR = "/usr/lib/one/onecli/migration.py"
NUMBERING = """
import itertools

_NUMBERS = itertools.count(1)
_Migration._machine = staticmethod(lambda row: row.update(resched=next(_NUMBERS)))
"""


@pytest.fixture(scope="module")
def cut(another: Lab) -> Lab:
    """It is cut over to the next release, taken back, and cut over to the latest for good."""
    another.prepare(version=NEXT, scripts=(another.folder / "shorter.sh",))
    # What was carried out in a clone counts as a rehearsal.
    shutil.rmtree(another.folder / "state" / "rehearsals", ignore_errors=True)
    return another


def standing(lab: Lab) -> dict[str, object]:
    """Production: nothing at all was written to a zone whose log index is the same."""
    machines = [name for name in lab.containers() if name.startswith(f"{lab.name}-a")]
    seen: dict[str, object] = {"machines": machines, "servers": lab.servers()}
    for address in lab.addresses("a"):
        raft = lab.raft(address)
        assert raft is not None
        seen[address] = (raft["STATE"], raft["TERM"], raft["LOG_INDEX"])
    return seen


def held(lab: Lab, address: str) -> dict[str, str]:
    """What a held server says of itself on its own machine, where alone it can be asked."""
    question = (
        "<?xml version='1.0'?><methodCall><methodName>one.zone.raftstatus</methodName><params>"
        f"<param><value><string>{lab.session}</string></value></param></params></methodCall>"
    )
    said = lab.sh(
        address,
        f"exec 3<>/dev/tcp/127.0.0.1/2633; printf 'POST /RPC2 HTTP/1.0\\r\\nContent-Length: "
        f'{len(question)}\\r\\n\\r\\n%s\' "{question}" >&3; cat <&3',
    )
    raft = said[said.index("&lt;RAFT&gt;") : said.index("&lt;/RAFT&gt;") + len("&lt;/RAFT&gt;")]
    text = raft.replace("&lt;", "<").replace("&gt;", ">")
    return {leaf.tag: leaf.text or "" for leaf in ET.fromstring(text)}


def refused(lab: Lab, *words: str) -> Outcome:
    """A command that changes nothing and says why."""
    before = standing(lab)
    outcome = run(lab.command(*words))
    outcome.show(" ".join(words))
    assert outcome.status == REFUSED, outcome.err
    assert standing(lab) == before
    return outcome


def test_a_change_of_the_schema_has_to_be_rehearsed(cut: Lab):
    wait_whole(cut)
    for word in ("plan", "rollout"):
        outcome = refused(cut, word)
        assert "was never rehearsed" in outcome.err
        assert f"onebaton rehearse --version {NEXT}" in outcome.err
    assert "there is no cut-over" in refused(cut, "rollback", "--yes").err


def test_rows_that_would_be_lost_stop_it_until_they_are_accepted(cut: Lab):
    for number in range(FOREIGN_DOCUMENTS):
        body = f"<TEMPLATE><NAME>foreign-{number}</NAME></TEMPLATE>"
        cut.call(cut.vip, "one.document.allocate", body, DOCUMENT_TYPE)
    # Something in every pool: only what was there is rehearsed.
    churn = Churn(cut.session, cut.vip, Members(cut).endpoints, hz=20.0)
    churn.start()
    wait_until("objects in every pool", lambda: not churn.unused())
    churn.stop()
    wait_whole(cut)

    rehearsal = refused(cut, "rehearse", "--json", "--keep")
    assert f"the migration loses rows of {LOST}" in rehearsal.err
    told = json.loads(rehearsal.out)
    lost = [t["name"] for t in told["tables"] if t["change"] == "lost rows"]
    assert lost == [LOST]

    for word in ("plan", "rollout"):
        outcome = refused(cut, word)
        assert f"the migration loses rows of {LOST}" in outcome.err
        assert f"--accept-loss {LOST}" in outcome.err
    plan = run(cut.command("plan", *ACCEPTED))
    plan.show("plan")
    assert plan.status == CHANGES, plan.err
    assert "with the held stand-by" in unfolded(plan.out)


def unfolded(text: str) -> str:
    """A text for people, as it is on a wide terminal."""
    return " ".join(text.split())


def test_a_migrator_that_numbers_rows_is_found_out_and_the_offline_migration_is_taken(cut: Lab):
    node = cut.addresses("b")[0]
    if cut.sh(node, f"test -e {MIGRATOR} && echo there || true").strip() != "there":
        pytest.skip("the vendor's own migrator is not rewritten")
    cut.sh(node, f"cat >> {MIGRATOR} <<'END'{NUMBERING}END")

    rehearsal = run(cut.command("rehearse", *ACCEPTED))
    rehearsal.show("rehearse with a migrator that numbers rows")
    assert rehearsal.status == 0, rehearsal.err
    assert "the stand-by is not proved: " in unfolded(rehearsal.out)
    assert "vm_pool: contents differ" in unfolded(rehearsal.out)
    assert " s, offline" in unfolded(rehearsal.out)
    plan = run(cut.command("plan", *ACCEPTED))
    plan.show("plan")
    assert plan.status == CHANGES, plan.err
    assert "offline migration" in unfolded(plan.out)
    _, notes = cut_over(cut, NEXT)
    assert any("the cut (offline migration)" in note for note in notes)


def test_discarding_the_writes_lists_what_would_be_lost(cut: Lab):
    cut.call(cut.vip, "one.template.allocate", 'NAME="after-the-cut"')
    # Clients have made machines since the cut, of which the old generation knows nothing.
    asked = run(cut.command("rollback", "--discard-writes"))
    asked.show("rollback, nobody there to ask")
    assert asked.status == 2
    assert "was created since the cut" in asked.err
    assert "after-the-cut" in asked.err


def test_it_is_rolled_back_under_writes_of_every_pool_and_nothing_is_lost(cut: Lab):
    assert json.loads(run(cut.command("rollback", "--check", "--json")).out)["keeps_writes"]
    with clients(cut) as used:
        time.sleep(2)
        outcome = run(cut.command("rollback", "--yes"))
    outcome.show("rollback")
    assert outcome.status == 0, outcome.err
    prove(cut, used, "a", OLD, kept="b")
    assert set(cut.servers().values()) == {cut.endpoint(a) for a in cut.addresses("a")}
    assert cut.call(cut.vip, "one.system.version") == OLD
    assert "after-the-cut" in cut.call(cut.vip, "one.templatepool.info", -2, -1, -1)
    assert "foreign-0" in cut.documents(cut.vip, DOCUMENT_TYPE).values()
    assert "there is no cut-over" in refused(cut, "rollback", "--yes").err


def killed_while_held(lab: Lab) -> None:
    """Kill the tool once the stand-by is held: the stand-by must not disturb the zone."""
    node = lab.addresses("b")[0]
    with running(lab.command("rollout", *ACCEPTED)) as command:
        command.wait_for_line(r"\] start the stand-by[\s\S]*\] done")
        command.signal(signal.SIGKILL)
        killed = command.finish()
    killed.show("rollout, killed while the stand-by was held")
    assert killed.status == -signal.SIGKILL
    before = {a: lab.raft(a) for a in lab.addresses("a")}
    time.sleep(4)
    after = {a: lab.raft(a) for a in lab.addresses("a")}
    assert {a: s["TERM"] for a, s in after.items()} == {a: s["TERM"] for a, s in before.items()}
    assert {a: s["STATE"] for a, s in after.items()} == {a: s["STATE"] for a, s in before.items()}
    first, second = held(lab, node), held(lab, node)
    assert first["STATE"] == "1"
    assert int(second["TERM"]) >= int(first["TERM"]) > max(s["TERM"] for s in after.values())
    # Nobody reaches it, and it reaches nobody.
    assert lab.raft(node) is None
    out = "timeout 1 bash -c 'exec 3<>/dev/tcp/{}/2633' 2>/dev/null && echo open || echo shut"
    for address in (*lab.addresses("a"), *lab.vips):
        assert lab.sh(node, out.format(address)).strip() == "shut"


def cut_over(lab: Lab, version: str) -> tuple[Clients, list[str]]:
    """One rollout under all clients, seen to lose nothing; the clients, and its report's notes."""
    with clients(lab) as used:
        time.sleep(2)
        outcome = run(lab.command("rollout", *ACCEPTED, "--json"))
        wait_until("each operation on each pool", lambda: not used.churn.unused())
    outcome.show("rollout")
    assert outcome.status == 0, outcome.err
    used.traffic.show()
    prove(lab, used, "b", version, kept="a")
    return used, json.loads(outcome.out)["notes"]


def refuse_a_change_that_does_not_fit(lab: Lab) -> None:
    """The next release has other login drivers, and a list with a blank cannot be merged."""
    for before, after in (("ssh,x509", "own x509"), ("own x509", "ssh,x509")):
        for address in lab.addresses("a"):
            lab.sh(address, f"sed -i 's/\"{before}/\"{after}/' /etc/one/oned.conf")
        if after.startswith("own"):
            told = refused(lab, "plan", *ACCEPTED).err
            assert "a change of /etc/one/oned.conf does not fit the new image" in told
            assert "other values of AUTH_MAD" in told


def test_under_writes_of_every_pool_nothing_is_lost(cut: Lab):
    """Killed while the stand-by is held, and gone on with.

    To the latest release, while the machines of the one that was taken back are still there.
    """
    cut.prepare(version=LATEST, scripts=(cut.folder / "shorter.sh",))
    rehearsal = run(cut.command("rehearse", *ACCEPTED))
    rehearsal.show("rehearse with the migrator as it is")
    assert rehearsal.status == 0, rehearsal.err
    assert " s with an offline" in unfolded(rehearsal.out)
    refuse_a_change_that_does_not_fit(cut)
    killed_while_held(cut)
    used, notes = cut_over(cut, LATEST)
    assert any("the cut (held stand-by)" in note for note in notes)
    assert any("time without redundancy" in note for note in notes)
    *old_leaders, new_leader = used.watch.leaders()
    assert set(old_leaders) <= set(cut.addresses("a"))
    assert new_leader == cut.addresses("b")[0]
    # What was acknowledged to those who spoke to an old server itself is among what is not lost.
    for address in cut.addresses("a"):
        assert used.traffic.writes[cut.endpoint(address)].successes


def test_it_is_made_final_once_and_there_is_no_way_back(cut: Lab):
    asked = run(cut.command("finalize"))
    assert asked.status == 2, asked.err
    outcome = run(cut.command("finalize", "--yes"))
    outcome.show("finalize")
    assert outcome.status == 0, outcome.err
    assert cut.containers() == [f"{cut.name}-b{number}" for number in (1, 2, 3)]
    again = run(cut.command("finalize", "--yes"))
    again.show("finalize again")
    assert again.status == 0, again.err
    back = run(cut.command("rollback", "--yes"))
    back.show("rollback after finalize")
    assert back.status == REFUSED
    assert "the cut-over is final" in back.err
    wait_whole(cut)
    assert run(cut.command("plan")).status == 0
