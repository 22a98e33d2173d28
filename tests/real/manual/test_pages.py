"""The commands of day-two.md, clones.md and rollback.md, on a zone made by `init` and `bootstrap`.

Each test starts from the result of the previous one. `tests/unit/test_manual_is_run.py` reads this
file, so the first argument of the reader's methods must be a literal.
"""

import hashlib
import json
import os
import secrets
from collections.abc import Iterator
from xml.etree.ElementTree import Element, fromstring

import pytest
from tests.e2e.containers import running_containers
from tests.e2e.running import wait_until
from tests.fakes.certificates import issue
from tests.real.administrator import CHANGES, Administrator
from tests.real.estate import CloneEstate, Estate
from tests.real.lab import LOGS, Place, built_estate
from tests.real.manual.pages import list_left
from tests.real.manual.reader import TESTERS_PASSWORD, InitEstate, Reader
from tests.real.packages import FIRST, Packages

PLACE, CLONES_NET = Place("manual", "manual", "10.201.64"), "10.202.3"
CERTIFICATE, KEY = "/etc/ssl/certs/cloud.pem", "/etc/ssl/private/cloud.key"


@pytest.fixture(scope="module")
def reader(packages: Packages) -> Iterator[Reader]:
    logs = LOGS / "test_pages"
    with built_estate(lambda *_: None, packages, logs, InitEstate, PLACE) as estate:
        made = Reader(Administrator(estate, packages, logs / "commands.log"))
        try:
            made.describe_zone()
            yield made
        finally:
            for clone in estate.folder.glob("state/clones/*"):
                made.administrator.run("clone", "destroy", clone.name, "--yes", "--break-lock")


def call(estate: Estate, method: str, *arguments, **login):
    return estate.call(estate.vip, f"one.{method}", *arguments, **login)


def read(estate: Estate, method: str, *arguments) -> Element:
    return fromstring(call(estate, method, *arguments))


def on_nodes(reader: Reader, script: str) -> set[str]:
    return {reader.estate.sh(node, script) for node in reader.estate.addresses(reader.generation)}


def list_machines(reader: Reader) -> dict[str, int]:
    """The first process of each running node, which is another one after a replacement."""
    return running_containers(reader.estate.name)


def find_follower(reader: Reader) -> str:
    estate = reader.estate
    return estate.name_of(min({*estate.addresses(reader.generation)} - {estate.leader()}))


def name_nodes(reader: Reader) -> dict[str, str]:
    return {"prod-a": f"{reader.estate.name}-{reader.generation}"}


def test_bake_and_bootstrap(reader: Reader):
    reader.run("onebaton bake")
    reader.run("onebaton bootstrap")
    reader.commit("Create the zone")
    assert call(reader.estate, "system.version") == FIRST


def test_running_commands(reader: Reader):
    assert "STAT" in reader.run("onebaton exec -- onevm list").out
    names, typed = name_nodes(reader), 'echo "$(id -un)@$(hostname -s)"\n'
    shell = reader.run("onebaton exec --node prod-a2 --root", names, types=typed)
    assert f"root@{reader.estate.name}-a2" in shell.out


def test_a_setting_a_hook_and_a_datastore(reader: Reader):
    estate, storage = reader.estate, reader.estate.folder / "second"
    reader.run_block("SESSION_EXPIRATION_TIME = 600")
    reader.run_block("remotes/hooks/audit.sh")
    storage.mkdir()
    os.chown(storage, int(estate.sh(estate.leader(), "id -u oneadmin")), -1)
    number = call(estate, "datastore.allocate", "NAME = second\nDS_MAD = fs\nTM_MAD = ssh", -1)
    wait_until(
        "the datastore's capacity",
        lambda: read(estate, "datastore.info", number).findtext("TOTAL_MB") != "0",
        interval_s=1,
    )
    reader.merge_block("volumes:", {"/103": f"/{number}", "/srv/second": str(storage)})
    reader.commit("Add a setting, a hook and a datastore")
    reader.run("onebaton plan", statuses=(CHANGES,))
    reader.run("onebaton rollout")
    assert reader.generation == "b"
    assert read(estate, "system.config").findtext("SESSION_EXPIRATION_TIME") == "600"
    reader.run(f"onebaton exec -- touch datastores/{number}/probe")
    (storage / "probe").unlink()


def test_registering_the_hook(reader: Reader):
    estate = reader.estate
    reader.run_block("onehook create")

    def has_run() -> str:
        call(estate, "user.delete", call(estate, "user.allocate", "audited", "x", "", []))
        return estate.sh(estate.leader(), "cat /var/log/one/audit.log || true")

    wait_until("the hook", has_run, interval_s=3)


def test_renewing_a_certificate(reader: Reader):
    expiring, renewed = issue("cloud.example", 80), issue("cloud.example")
    for path, old, new in zip((CERTIFICATE, KEY), expiring, renewed, strict=True):
        on_nodes(reader, f"echo '{old.decode()}' | install -D -m 600 /dev/stdin {path}")
        (reader.estate.folder / path.rpartition("/")[2]).write_bytes(new)
    with reader.administrator.edit() as settings:
        settings["inventory"]["carried"] = [CERTIFICATE, KEY]
    reader.commit("Carry the certificate")
    machines = list_machines(reader)
    reader.run_block("cloud.key")
    reader.run("onebaton rollout")
    assert on_nodes(reader, f"cat {CERTIFICATE} {KEY}") == {b"".join(renewed).decode()}
    assert list_machines(reader) == machines


def test_oneadmins_password(reader: Reader):
    estate, password = reader.estate, secrets.token_hex(12)
    (estate.folder / "secrets/oneadmin").write_text(f"{password}\n")
    reader.run("onebaton password oneadmin", asks=True)
    assert on_nodes(reader, "cat /var/lib/one/.one/one_auth") == {f"oneadmin:{password}\n"}
    assert estate.session == f"oneadmin:{password}"
    call(estate, "cluster.allocate", "with-the-new-password")


def test_serveradmins_password(reader: Reader):
    logins = "grep -h ^serveradmin: /var/lib/one/.one/*_auth | sort -u"
    former = on_nodes(reader, logins)
    reader.run("onebaton password serveradmin", asks=True)
    (login,) = on_nodes(reader, logins)
    stored = hashlib.sha256(login.strip().partition(":")[2].encode()).hexdigest()
    assert login not in former
    assert read(reader.estate, "user.info", 1).findtext("PASSWORD") == stored


def test_servers(reader: Reader):
    estate, successor = reader.estate, find_follower(reader)
    reader.run("onebaton switchover [NODE]", {"[NODE]": successor})
    assert estate.name_of(estate.leader()) == successor
    node, is_active = find_follower(reader), "systemctl is-active opennebula || true"
    reader.run("onebaton park NODE", {"NODE": node})
    assert len(on_nodes(reader, is_active)) == 2
    reader.run("onebaton unpark NODE", {"NODE": node})
    assert on_nodes(reader, is_active) == {"active\n"}
    former = list_machines(reader)[node]
    reader.run("onebaton replace NODE", {"NODE": node}, asks=True)
    assert former not in list_machines(reader).values()
    assert "3 of 3 servers healthy" in reader.run("onebaton status").out


def test_images(reader: Reader):
    reader.run("onebaton images revoke IMAGE --reason …", {"IMAGE": FIRST, "…": "CVE"})
    images = json.loads(reader.run("onebaton images list --json").out)
    assert [image["revoked"] for image in images if image["revoked"]] == ["CVE"]
    reader.run(f"onebaton images revoke {FIRST} --undo")
    # Only if Debian has published an update since the cached bake is there a newer image.
    rebake = reader.run("onebaton rebake", statuses=(0, CHANGES))
    assert bool(reader.run("git status --porcelain").out) == bool(rebake.status)
    reader.run("git checkout -- cluster.lock")
    reader.run("onebaton images prune --keep 3", asks=True)
    reader.run("onebaton plan")


def test_a_clone_of_the_next_release(reader: Reader):
    estate = reader.estate
    staging = CloneEstate.of(estate, "staging", CLONES_NET)
    for name in ("tester", "alice"):
        user = call(estate, "user.allocate", name, secrets.token_hex(8), "", [])
    call(estate, "user.update", user, 'EMAIL = "alice@corp.example"', 1)
    reader.merge_block("STAGING_PASSWORD", {"10.0.1.": f"{CLONES_NET}.", "billing": "audit"})
    (estate.folder / "scrub.yaml").write_text(reader.read_block("action: hash"))
    with reader.administrator.edit() as settings:
        settings["clones"]["scrub"] = "scrub.yaml"
    reader.commit("Allow clones")
    reader.run("onebaton clone staging --version 7.4")
    reader.run("onebaton status --clone staging")
    version = call(staging, "system.version", session=f"tester:{TESTERS_PASSWORD}")
    assert version.startswith("7.4.")
    assert "alice" not in call(staging, "userpool.info")
    call(estate, "cluster.allocate", "after-the-first-copy")
    reader.run("onebaton clone refresh staging")
    assert call(staging, "system.version") == version
    assert "after-the-first-copy" in call(staging, "clusterpool.info")
    reader.run("onebaton clone destroy staging", asks=True)
    assert staging.containers() == []
    reader.administrator.choose_release(version)


def test_a_rehearsal_in_a_clone(reader: Reader):
    reader.run("onebaton bake")
    reader.commit("Upgrade to 7.4")
    reader.run("onebaton rehearse --in clone")
    (rehearsal,) = reader.estate.folder.glob("state/rehearsals/*-7.4.*.json")
    assert json.loads(rehearsal.read_text())["measured_s"] is not None


def test_a_rollback_keeps_the_writes(reader: Reader):
    estate = reader.estate
    # The clone had only one server.
    reader.run("onebaton rehearse")
    reader.run("onebaton rollout")
    assert call(estate, "system.version").startswith("7.4.")
    call(estate, "cluster.allocate", "after-the-cut")
    reader.run("onebaton rollback --check")
    reader.run("onebaton rollback", asks=True)
    assert (call(estate, "system.version"), reader.generation) == (FIRST, "b")
    assert "after-the-cut" in call(estate, "clusterpool.info")


def test_the_revert_leaves_only_the_old_nodes(reader: Reader):
    old = {name: pid for name, pid in list_machines(reader).items() if name[-2] == "b"}
    reader.run("git revert --no-edit HEAD")
    reader.run("onebaton abort", asks=True)
    assert reader.estate.containers() == [*old]
    reader.run("onebaton bake")
    assert reader.run("git status --porcelain").out == ""
    reader.run("onebaton rollout")
    assert list_machines(reader) == old
    assert "3 of 3 servers healthy" in reader.run("onebaton status").out


def test_no_block_is_left(reader: Reader):
    assert list_left(reader.done) == []
