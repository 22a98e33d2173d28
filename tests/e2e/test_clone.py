"""Clones of a zone under writes: whatever is done in them, the zone does not notice.

Its tests build on each other in the order in which they stand here.
"""

import hashlib
import json
import signal
import subprocess
import xmlrpc.client
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree.ElementTree import fromstring

import pytest
from tests.e2e.churn import Churn
from tests.e2e.conftest import NEXT_SCHEMA, OLD, wait_whole
from tests.e2e.lab import Lab, Members
from tests.e2e.listening import Capture
from tests.e2e.running import Outcome, run, running, wait_until
from tests.e2e.traffic import SERVICE_TYPE, DeadlineTransport

pytestmark = pytest.mark.e2e

REFUSED = 4
CHANGES = 3
NET = "10.201.27"
CLONES_NET = f"{NET}.0/24"
CLONES = f"""\
clones:
  subnets: [{NET}.0/25, {NET}.128/25]
  ttl: 2h
  scrub: rules.yaml
"""
RULES = """\
rules:
  - {table: user_pool, element: /USER/NAME, action: hash}
  - {table: template_pool, element: /VMTEMPLATE/TEMPLATE/CONTEXT, action: blank}
  - {table: user_pool, element: //EMAIL, action: replace, with: "user-{id}@example.org"}
"""
#: A change that is staged: production does not have it yet.
STAGED = "configuration: {directory: staged, secrets: {host: {file: staged_secret}}}\n"
STAGED_ONED = 'MAX_CONN = 77\nONEGATE_ENDPOINT = "${secret:host}"\n'
STAGED_SECRET = "http://only-in-production.example"
USER, USER_PASSWORD = "alice", "wonderland-7"
AUTHENTICATION = 256


@pytest.fixture(scope="module")
def production(another: Lab) -> Iterator[Lab]:
    """A zone with something in every pool, and later images."""
    lab = another
    (lab.folder / "rules.yaml").write_text(RULES)
    with (lab.folder / "cluster.yaml").open("a") as file:
        file.write(CLONES)
    destroy_clones(lab)
    try:
        fill(lab)
        yield lab
    finally:
        destroy_clones(lab)


def destroy_clones(lab: Lab) -> None:
    """Whatever a test that failed, or was killed, has left of them."""
    for name in clones_of(lab):
        run(lab.command("clone", "destroy", name, "--yes", "--break-lock"))


def fill(lab: Lab) -> None:
    """Something in every pool, a hypervisor, and a user with a context of hers."""
    churn = Churn(lab.session, lab.vip, Members(lab).endpoints, hz=20.0)
    churn.start()
    wait_until("objects in every pool", lambda: not churn.unused())
    churn.stop()
    # One of production's machines: what answers there stands for a hypervisor.
    lab.call(lab.vip, "one.host.allocate", lab.addresses("a")[0], "kvm", "kvm", 0)
    user = lab.call(lab.vip, "one.user.allocate", USER, USER_PASSWORD, "", [])
    lab.call(lab.vip, "one.user.update", user, 'EMAIL="alice@corp.example"', 1)
    template = 'NAME="hers"\nCONTEXT=[PASSWORD="context-of-alice"]'
    lab.call(lab.vip, "one.template.allocate", template)
    wait_whole(lab)


def clones_of(lab: Lab) -> list[str]:
    """Names of all clones."""
    outcome = run(lab.command("clone", "list", "--json"))
    return [clone["name"] for clone in json.loads(outcome.out)["clones"]]


def standing(lab: Lab) -> dict[str, object]:
    """Who leads in which term, and who is a member: what no clone may change."""
    seen: dict[str, object] = {"servers": lab.servers()}
    for address in lab.addresses("a"):
        raft = lab.raft(address)
        assert raft is not None
        seen[address] = (raft["STATE"], raft["TERM"])
    return seen


@contextmanager
def unnoticed(lab: Lab) -> Iterator[None]:
    """Production under writes does not notice what is done meanwhile."""
    before = standing(lab)
    names = [f"{lab.name}-a{number}" for number in (1, 2, 3)]
    traffic = lab.traffic(
        document_type=SERVICE_TYPE, vip_writes_hz=10.0, member_writes_hz=2.0, reads_hz=2.0
    )
    with Capture(names, CLONES_NET, f"{lab.net}.0/24", lab.folder / "packets") as capture:
        traffic.start()
        try:
            yield
        finally:
            traffic.stop()
    traffic.show()
    assert capture.packets() == []
    assert standing(lab) == before


@contextmanager
def staging_a_change(lab: Lab) -> Iterator[None]:
    (lab.folder / "staged/etc/one").mkdir(parents=True, exist_ok=True)
    (lab.folder / "staged/etc/one/oned.conf").write_text(STAGED_ONED)
    (lab.folder / "staged_secret").touch(0o600)
    (lab.folder / "staged_secret").write_text(STAGED_SECRET)
    config = lab.folder / "cluster.yaml"
    config.write_text((before := config.read_text()) + STAGED)
    try:
        yield
    finally:
        config.write_text(before)


def call(endpoint: str, session: str, method: str, *arguments: object) -> list:
    """A call's whole answer, with somebody's session."""
    proxy = xmlrpc.client.ServerProxy(endpoint, transport=DeadlineTransport(5.0))
    return getattr(proxy, method)(session, *arguments)


def folder_of(lab: Lab, clone: str) -> Path:
    """Where a clone's own files are."""
    return lab.folder / "state" / "clones" / clone


def session_of(lab: Lab, clone: str) -> str:
    """User and password of the clone's oneadmin."""
    return f"oneadmin:{(folder_of(lab, clone) / 'oneadmin_password').read_text().strip()}"


def machines(clone: str) -> list[str]:
    """Containers of a clone, running or not."""
    done = subprocess.run(
        ["podman", "ps", "--all", "--filter", f"label=onebaton.cluster=cln-{clone}",
         "--format", "{{.Names}}"],
        check=True, capture_output=True, text=True, timeout=60,
    )  # fmt: skip
    return sorted(done.stdout.split())


def networks() -> list[str]:
    """Networks of this zone and its clones."""
    done = subprocess.run(
        ["podman", "network", "ls", "--format", "{{.Name}}"],
        check=True, capture_output=True, text=True, timeout=60,
    )  # fmt: skip
    return sorted(name for name in done.stdout.split() if name.startswith("onebaton-cln"))


def test_a_clone_is_isolated_and_scrubbed_and_production_does_not_notice(production: Lab):
    lab = production
    with unnoticed(lab), staging_a_change(lab):
        assert_apart(lab, endpoint := create_clone(lab, size=1))
        settings = call(endpoint, session_of(lab, "try"), "one.system.config")[1]
        assert fromstring(settings).findtext("MAX_CONN") == "77"
        assert_nowhere(lab, "try", STAGED_SECRET)
        status = run(lab.command("status", "--clone", "try"))
        status.show("status of the clone")
        assert "this is the clone try of the zone cln, created" in unfolded(status.out)
        checked = run(lab.command("clone", "check", "try"))
        checked.show("clone check")
        assert checked.status == 0, checked.err
        destroy_without_trace(lab)


@pytest.mark.long
def test_a_clone_of_three_is_cut_over_and_production_does_not_notice(production: Lab):
    lab = production
    with unnoticed(lab):
        create_clone(lab, size=3)
        cut = in_clone(lab, NEXT_SCHEMA, "--accept-loss", "document_pool")
        assert cut["verdict"] == "cut-over"
        assert {row["version"] for row in status_of(lab, "try")["members"]} == {NEXT_SCHEMA}

        plan = run(lab.command("plan", "--version", NEXT_SCHEMA, "--accept-loss", "document_pool"))
        plan.show(f"production's plan to {NEXT_SCHEMA}")
        assert plan.status == CHANGES, plan.err
        assert "in the clone try" in unfolded(plan.out)
        assert f"{cut['measured_s']:.1f} s" in unfolded(plan.out)
        destroy_without_trace(lab)


def create_clone(lab: Lab, size: int) -> str:
    """Create the clone ``try``; returns its endpoint."""
    made = run(lab.command("clone", "try", "--size", str(size), "--json"))
    made.show("clone try")
    assert made.status == 0, made.err
    result = json.loads(made.out)
    assert result["clone"]["version"] == OLD
    assert result["clone"]["source"].startswith("cln-a")
    assert machines("try") == [f"cln-try-a{number}" for number in range(1, size + 1)]
    return result["endpoint"]


def destroy_without_trace(lab: Lab) -> None:
    """The clone held no secret of production, and nothing of it is left."""
    assert_nowhere(lab, "try", private_key(lab), lab.session.partition(":")[2], USER_PASSWORD)
    secret = session_of(lab, "try").partition(":")[2]
    gone = run(lab.command("clone", "destroy", "try", "--yes"))
    gone.show("clone destroy")
    assert gone.status == 0, gone.err
    assert_gone(lab, "try", secret)


def unfolded(text: str) -> str:
    """A text for people, as it is on a wide terminal."""
    return " ".join(text.split())


def status_of(lab: Lab, clone: str) -> dict:
    """What the clone's status says."""
    return json.loads(run(lab.command("status", "--clone", clone, "--json")).out)


def in_clone(lab: Lab, version: str, *words: str) -> dict:
    """Carry the whole rollout out in the one clone."""
    outcome = run(
        lab.command("rehearse", "--in", "clone", "--version", version, *words, "--json"),
    )
    outcome.show(f"rehearse in the clone to {version}")
    assert outcome.status == 0, outcome.err
    told = json.loads(outcome.out)
    assert told["clone"] == "try"
    assert told["measured_s"] > 0
    assert json.loads((lab.folder / told["kept_as"]).read_text()) == told
    return told


def assert_apart(lab: Lab, endpoint: str) -> None:
    """No password of one opens the other; data are there, and what rules name is not."""
    own = session_of(lab, "try")
    zone = call(endpoint, own, "one.zone.info", 0, False)
    assert zone[0], zone
    assert "10.201.26." not in zone[1]
    assert f"<NAME>{lab.name}-try</NAME>" in zone[1].replace("<![CDATA[", "").replace("]]>", "")
    for session in (lab.session, f"{USER}:{USER_PASSWORD}"):
        answer = call(endpoint, session, "one.user.info", -1, False)
        assert (answer[0], answer[2]) == (False, AUTHENTICATION)
        assert call(lab.vip, session, "one.user.info", -1, False)[0]
    answer = call(lab.vip, own, "one.user.info", -1, False)
    assert (answer[0], answer[2]) == (False, AUTHENTICATION)
    users = call(endpoint, own, "one.userpool.info")[1]
    assert "@example.org" in users
    assert "corp.example" not in users
    assert f"<NAME>{USER}<" not in users
    assert hashlib.sha256(USER_PASSWORD.encode()).hexdigest() not in users
    templates = call(endpoint, own, "one.templatepool.info", -2, -1, -1)[1]
    assert "hers" in templates
    assert "context-of-alice" not in templates
    hosts = call(endpoint, own, "one.hostpool.info")[1]
    assert lab.addresses("a")[0] in hosts
    assert "kvm" not in hosts
    assert "dummy" in hosts


def private_key(lab: Lab) -> str:
    """A line of the key that opens production's hypervisors."""
    return lab.sh(lab.addresses("a")[0], "sed -n 5p /var/lib/one/.ssh/id_rsa").strip()


def assert_nowhere(lab: Lab, clone: str, *secrets: str) -> None:
    """None of these is in any file of the clone's machines."""
    assert all(len(secret) > 8 for secret in secrets)
    for name in machines(clone):
        done = subprocess.run(
            ["podman", "exec", "-i", name, "sh", "-c",
             "grep -rlaFf - /etc /home /opt /root /srv /tmp /usr/local /var || true"],
            input="\n".join(secrets), check=True, capture_output=True, text=True, timeout=120,
        )  # fmt: skip
        assert done.stdout.split() == [], name


def assert_gone(lab: Lab, clone: str, secret: str) -> None:
    """No machine, network, state or secret of the clone is left."""
    assert machines(clone) == []
    assert networks() == ["onebaton-cln"]
    assert not folder_of(lab, clone).exists()
    assert clones_of(lab) == []
    found = [
        path
        for path in lab.folder.rglob("*")
        if path.is_file() and secret.encode() in path.read_bytes()
    ]
    assert found == []
    # 10.201.27, as /proc/net/route has it: the last number first.
    assert "1BC90A" not in Path("/proc/net/route").read_text()


@pytest.mark.long
def test_without_a_fence_it_is_refused_and_nothing_starts(production: Lab):
    lab = production
    before = standing(lab)
    config = lab.variant("own", ("  ttl: 2h\n", "  ttl: 2h\n  fence: own\n"))
    packets = lab.folder / "packets"
    with Capture([f"{lab.name}-a1"], CLONES_NET, f"{lab.net}.0/24", packets) as capture:
        outcome = run(lab.command("clone", "create", "open", config=config))
    outcome.show("a clone without a fence")
    assert outcome.status == REFUSED
    assert "is not isolated: production answers" in outcome.err
    assert f"{lab.net}.100:2633" in outcome.err
    # What looks on does see a clone that reaches production.
    assert capture.packets() != []
    (name,) = machines("open")
    state = subprocess.run(
        ["podman", "exec", name, "sh", "-c",
         "systemctl is-active opennebula; mariadb -N -e 'SHOW DATABASES'"],
        check=False, capture_output=True, text=True, timeout=60,
    ).stdout  # fmt: skip
    assert state.split()[0] != "active"
    # Refused before any data came.
    assert "opennebula" not in state.split()[1:]
    assert standing(lab) == before
    gone = run(lab.command("clone", "destroy", "open", "--yes", config=config))
    assert gone.status == 0, gone.err
    assert machines("open") == []


def changed_and_killed(lab: Lab, *words: str) -> None:
    """A clone whose making was killed between its change and its proof."""
    with running(lab.command("clone", "create", "bent", *words)) as command:
        command.wait_for_line("the copy is scrubbed")
        command.signal(signal.SIGKILL)
        killed = command.finish()
    killed.show("clone create, killed before the proof")
    assert killed.status == -signal.SIGKILL


def in_copy(statement: str) -> None:
    """Change the database on the clone's node behind the tool's back."""
    subprocess.run(
        ["podman", "exec", "-i", "cln-bent-a1", "mariadb", "opennebula"],
        input=statement, check=True, text=True, timeout=60,
    )  # fmt: skip


def refused(lab: Lab) -> Outcome:
    """The making goes on with the proof, which refuses; nothing is started."""
    outcome = run(lab.command("clone", "create", "bent"))
    outcome.show("a copy that is still production's")
    assert outcome.status == REFUSED
    state = subprocess.run(
        ["podman", "exec", "cln-bent-a1", "systemctl", "is-active", "opennebula"],
        check=False, capture_output=True, text=True, timeout=60,
    ).stdout  # fmt: skip
    assert state.strip() != "active"
    return outcome


@pytest.mark.long
def test_a_copy_of_a_dump_that_is_still_productions_is_refused_before_its_start(production: Lab):
    lab = production
    before = standing(lab)
    dump = lab.folder / "dump.sql.zst"
    with dump.open("wb") as file:
        subprocess.run(
            ["podman", "exec", f"{lab.name}-a2", "sh", "-c",
             "mariadb-dump --single-transaction opennebula | zstd -q -c"],
            stdout=file, check=True, timeout=60,
        )  # fmt: skip
    changed_and_killed(lab, "--from", str(dump))
    server = f"http://{lab.addresses('a')[0]}:2633/RPC2"
    in_copy(
        "CREATE TABLE kept SELECT * FROM zone_pool; UPDATE zone_pool SET body = REPLACE(body, "  # noqa: S608 - a statement of the test's own
        f"'</SERVER_POOL>', '<SERVER><ENDPOINT>{server}</ENDPOINT><ID>1</ID><NAME>x</NAME>"
        "</SERVER></SERVER_POOL>')"
    )
    outcome = refused(lab)
    assert f"zone_pool names production's {lab.addresses('a')[0]}" in outcome.err

    stored = hashlib.sha256(lab.session.partition(":")[2].encode()).hexdigest()
    in_copy(
        "UPDATE zone_pool z, kept k SET z.body = k.body WHERE z.oid = k.oid; DROP TABLE kept; "  # noqa: S608 - a statement of the test's own
        f"UPDATE user_pool SET body = REPLACE(body, '</TEMPLATE>', '<NOTE>{stored}</NOTE>"
        "</TEMPLATE>') WHERE oid = 0"
    )
    outcome = refused(lab)
    assert "user 0 still has a secret of production (/USER/TEMPLATE/NOTE)" in outcome.err
    assert stored not in outcome.err

    note = f"<NOTE>{stored}</NOTE>"
    in_copy(f"UPDATE user_pool SET body = REPLACE(body, '{note}', '') WHERE oid = 0")  # noqa: S608 - a statement of the test's own
    whole = run(lab.command("clone", "create", "bent", "--json"))
    whole.show("the same, put right")
    assert whole.status == 0, whole.err
    endpoint = json.loads(whole.out)["endpoint"]
    assert call(endpoint, session_of(lab, "bent"), "one.user.info", -1, False)[0]
    assert standing(lab) == before
    dump.unlink()
    subprocess.run(["podman", "stop", "--time", "0", "cln-bent-a1"], check=True, timeout=60)
    checked = run(lab.command("clone", "check", "bent"))
    assert checked.status == REFUSED
    assert "cln-bent-a1: stopped" in checked.err
    gone = run(lab.command("clone", "destroy", "bent", "--yes"))
    assert gone.status == 0, gone.err
    assert machines("bent") == []
    assert networks() == ["onebaton-cln"]
