"""A zone that somebody else built: adopted, examined, and rolled onto new machines under writes.

Each test starts from the result of the previous one.
"""

import json
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.e2e.conftest import NEW, OLD, lab_of, wait_whole
from tests.e2e.foreign import HYPERVISOR, MACHINES, NO_DNS, PORT, ForeignZone, built
from tests.e2e.lab import Lab, standin_repository
from tests.e2e.running import Outcome, run
from tests.e2e.traffic import Traffic

pytestmark = pytest.mark.e2e

FAILED, CHANGES, REFUSED = 1, 3, 4
MOST_RUNS = 3
#: The image brings a file of this name too, with another content.
MISFIT = "/etc/one/standin.conf"
ACCEPTED = ("--accept-loss", MISFIT)
#: Prints what the owner of the old machines had changed.
CHANGED = """
grep -o 'AUTHN *= *"ldap' /etc/one/oned.conf
grep HARBOUR_DUES /etc/one/oned.conf
tail -n 1 /etc/one/auth/ldap_auth.conf
tail -n 1 /var/lib/one/remotes/hooks/raft/vip.sh
"""


@pytest.fixture(scope="module")
def old() -> Iterator[ForeignZone]:
    """The living zone, and a lab of its name."""
    with (
        lab_of("adopted", "harbour", "10.201.45", version=NEW, bakes=()) as lab,
        built(ForeignZone(lab), OLD) as zone,
    ):
        yield zone


def adopt(old: ForeignZone) -> str:
    """Write the configuration, and put there what an operator puts; what was said."""
    folder = old.lab.folder
    for place in (".onebaton", "state"):
        # The machines of an earlier run had the same names, and other ssh host keys.
        (folder / place / "known_hosts").unlink(missing_ok=True)
    for name in ("files", "opennebula"):
        shutil.rmtree(folder / name, ignore_errors=True)
    (folder / "no-dns.sh").write_text(NO_DNS)
    path = folder / "cluster.yaml"
    done = run(
        [
            str(Path(sys.executable).parent / "onebaton"),
            *("adopt", f"{old.lab.net}.100", "--out", str(path), "--force"),
            *("--password-file", str(folder / "oneadmin_password")),
            *("--ssh-key", str(folder / "ssh_key")),
        ]
    )
    done.show("adopt")
    assert done.status == 0, done.err
    text = path.read_text()
    assert "kind: podman" in text
    print(text)  # noqa: T201 - for a human to judge
    for before, after in (
        (f"version: {OLD}", f"version: {NEW}"),
        ("file:/srv/packages", str(standin_repository())),
        ("  packages: [", "  scripts: [shorter.sh, no-dns.sh]\n  packages: ["),
        ("# - unit:harbour.service", "- unit:harbour.service"),
        # The stand-in monitors no host, so none would pass its upgrade.
        ("hypervisors:\n  upgrade: true\n", ""),
    ):
        assert before in text
        text = text.replace(before, after)
    path.write_text(
        f"{text}state: state\nstages: {{interrupt_after_s: 60}}\nverify: {{timeout_s: 30}}\n"
    )
    return done.out


def in_one_line(outcome: Outcome) -> str:
    return " ".join((outcome.out + outcome.err).split())


def dropping(lab: Lab, line: str, item: str) -> Path:
    """A configuration that drops an item in place of declaring it in this line."""
    changes = (f"      - {line}\n", ""), ("  dropped:\n", f"  dropped:\n    - {item}\n")
    return lab.variant("dropping", *changes)


def require_stopped(old: ForeignZone, item: str, config: Path | None = None) -> str:
    """A rollout is refused for this item alone, and leaves the zone as it was; what it said."""
    lab = old.lab
    before = lab.servers(), lab.raft(old.address("north"))["TERM"]
    outcome = run(lab.command("rollout", *ACCEPTED, config=config))
    outcome.show("rollout")
    assert outcome.status == REFUSED, outcome.err
    assert "the old generation still serves" in in_one_line(outcome)
    assert re.findall(r"^  - ([a-z-]+:\S+): ", outcome.err, re.MULTILINE) == [item]
    assert (lab.servers(), lab.raft(old.address("north"))["TERM"]) == before
    assert lab.raft(f"{lab.net}.100")["SERVER_ID"] == 0
    assert [lab.raft(address) for address in lab.addresses("a")] == [None] * 3
    return in_one_line(outcome)


def test_a_zone_that_somebody_built_is_adopted(old: ForeignZone):
    lab = old.lab
    said = adopt(old)
    assert "zone Harbour of north (10.201.45.8), south (10.201.45.9), west (10.201.45.10)" in said
    assert "not taken over" not in said
    check = run(lab.command("config", "check"))
    assert check.status == 0, check.err
    logs = run(lab.command("logs"))
    assert {line.split()[2] for line in logs.out.splitlines()} == set(MACHINES), logs.err
    assert re.search(r"^1 of .* your decision", said, re.MULTILINE)
    assert [file.name for file in (lab.folder / "files").rglob("*.*")] == ["harbour.service"]
    lab.onebaton("bake")
    for word in ("doctor", "plan"):
        outcome = run(lab.command(word))
        outcome.show(word)
        assert outcome.status == REFUSED
        told = " ".join((outcome.out + outcome.err).split())
        assert f"a change of {MISFIT} does not fit the new image" in told
    plan = run(lab.command("plan", "--verbose", *ACCEPTED))
    plan.show("plan")
    assert plan.status == CHANGES, plan.err
    for change in ("oned.conf: AUTH_MAD, VM_RESTRICTED_ATTR", "auth/ldap_auth.conf: added"):
        assert f"carried over: /etc/one/{change}" in " ".join(plan.out.split())


def test_an_item_without_a_fate_blocks_the_plan_by_name(old: ForeignZone):
    lab, job = old.lab, "/etc/cron.d/tides"
    old.sh("west", f"echo '@daily root true' > {job}")
    plan = run(lab.command("plan", *ACCEPTED))
    assert plan.status == REFUSED
    assert (
        f"{job} is not in the inventory, and new nodes would lack it: added file on west"
        in in_one_line(plan)
    )
    section = run(lab.command("inventory"))
    assert section.status == CHANGES
    assert f"# - {job}" in section.out
    assert run(lab.command("plan", *ACCEPTED, "--accept-loss", job)).status == CHANGES
    old.sh("west", f"rm {job}")


def test_an_empty_datastore_stops_the_rollout(old: ForeignZone):
    link = "/var/lib/one/datastores/1"
    config = dropping(old.lab, f"{{path: {link}, target: /mnt/storage/1}}", link)
    said = require_stopped(old, "datastore:1", config)
    assert "it lacks the file an-image" in said


def test_an_unresolvable_hypervisor_stops_the_rollout(old: ForeignZone):
    names = f'"{old.address(HYPERVISOR)} {HYPERVISOR}"'
    config = dropping(old.lab, names, f"host:{HYPERVISOR}")
    said = require_stopped(old, f"hypervisor:{HYPERVISOR}", config)
    assert "Could not resolve hostname quay" in said
    assert "inventory.declared.hosts" in said


def test_a_missing_way_back_stops_the_rollout(old: ForeignZone):
    nodes = ", ".join(old.lab.addresses("a"))
    rules = f"""table inet old_only {{
      chain out {{ type filter hook output priority 0;
        ip daddr {{ {nodes} }} tcp dport 22 reject; }}
    }}"""
    old.sh(HYPERVISOR, "nft -f -", stdin=f"{rules}\n")
    try:
        assert "Connection refused" in require_stopped(old, f"way-back:{HYPERVISOR}")
    finally:
        old.sh(HYPERVISOR, "nft delete table inet old_only")


def test_the_adopted_zone_is_rolled(old: ForeignZone):
    lab = old.lab
    before = {name: old.sh(name, "cat /etc/one/oned.conf | sha256sum") for name in MACHINES}
    # An earlier machine had the address of a new node, with another host key.
    stale = f"{lab.addresses('a')[0]} $(cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub)"
    old.sh(HYPERVISOR, f'echo "{stale}" > /var/lib/one/.ssh/known_hosts')
    # No more than followers can keep up with: these servers have the real one's pace.
    traffic = lab.traffic(vip_writes_hz=6.0, member_writes_hz=2.0)
    other = lab.endpoint(f"{lab.net}.101")
    second = Traffic(lab.session, other, tuple, vip_writes_hz=6.0, member_writes_hz=0.1)
    traffic.start()
    second.start()
    try:
        for _ in range(MOST_RUNS):
            rolled = run(lab.command("rollout", *ACCEPTED))
            rolled.show("rollout")
            # On a machine that has too much to do a server may lag: the message asks to repeat it.
            if rolled.status != REFUSED:
                break
    finally:
        traffic.stop()
        second.stop()
    assert rolled.status == 0, rolled.err
    first_line = run(lab.command("report", "last", "--format", "md")).out.partition("\n")[0]
    # It resumes the runs that were stopped above, so it does not count the elections itself.
    assert first_line.startswith(f"# {OLD} → {NEW}, write downtime ")
    samples = json.loads(run(lab.command("report", "last", "--format", "json")).out)["samples"]
    assert samples[-1]["term"] == samples[0]["term"] + 1
    assert " s, no acknowledged write lost, 2 ports answer, no VM was tried" in first_line
    wait_whole(lab)
    assert lab.problems(traffic, generation="a", version=NEW) == []
    traffic.show()
    second.show()
    # The vendor's hook alone would take it 10 s after the first.
    assert second.writes["vip"].longest_gap()[0] < 8

    leader = lab.leader()
    assert leader is not None
    for vip in (f"{lab.net}.100", f"{lab.net}.101"):
        holders = [a for a in lab.addresses("a") if lab.sh(a, f"ip -o address show to {vip}")]
        assert holders == [leader], vip
    changed = old.sh("north", CHANGED)
    assert "HARBOUR_DUES" in changed
    assert {lab.sh(address, CHANGED).strip() for address in lab.addresses("a")} == {changed}
    for name in MACHINES:
        seen = old.sh(
            name, "systemctl is-active opennebula || systemctl is-enabled opennebula || true"
        )
        assert seen.split() == ["inactive", "masked"]
        assert old.sh(name, f"ip -o address show to {lab.net}.100/31") == ""
        assert f"{name} ({old.address(name)}) was not created by onebaton" in " ".join(
            rolled.out.split()
        )
        # Nothing else was touched: the owner may look at everything.
        assert old.sh(name, "cat /etc/one/oned.conf | sha256sum") == before[name]
        assert old.sh(name, "mariadb -N opennebula -e 'SELECT name FROM zone_pool'") == "Harbour"


def test_what_is_added_to_its_own_nodes_is_a_warning_and_drift(old: ForeignZone):
    lab, job = old.lab, "/etc/cron.d/tides"
    lab.sh(lab.addresses("a")[1], f"echo '@daily root true' > {job}")
    found = json.loads(lab.onebaton("doctor", "--json", "--window", "0", capture=True))["rows"]
    added = [row for row in found if row["check"] == "inventory" and job in row["what"]]
    assert [row["verdict"] for row in added] == ["warning"]
    drift = json.loads(lab.onebaton("drift", "--json", status=CHANGES, capture=True))["rows"]
    places = {row["place"] for row in drift}
    assert places == {f"harbour-a2: {job}"}


def test_verify_does_not_wait_for_a_host_in_error(old: ForeignZone):
    lab, error = old.lab, "<TEMPLATE><ERROR><![CDATA[probe failed]]></ERROR></TEMPLATE></HOST>"
    update = """mariadb opennebula -e "UPDATE host_pool
        SET state = {}, body = REPLACE(body, '{}', '{}')" """
    for address in lab.addresses("a"):
        lab.sh(address, update.format(3, "</HOST>", error))
    patient = lab.variant("patient", ("timeout_s: 30", "timeout_s: 3600"))
    failed = run(lab.command("verify", config=patient))
    for address in lab.addresses("a"):
        lab.sh(address, update.format(0, error, "</HOST>"))
    assert failed.status == FAILED
    assert "its state is ERROR: probe failed" in in_one_line(failed)


def test_verify_names_what_does_not_work(old: ForeignZone):
    lab = old.lab
    # The stand-in monitors no host.
    words = ("verify", "--accept-loss", "monitoring:*")
    assert lab.onebaton(*words, capture=True).startswith("zone harbour: 2 ports answer")
    lab.sh(lab.leader(), "systemctl stop harbour.service")
    failed = run(
        lab.command(*words, config=lab.variant("quick", ("timeout_s: 30", "timeout_s: 1")))
    )
    assert failed.status == FAILED
    assert failed.out.startswith(f"zone harbour: the cloud does not work: port {PORT} does not")
