"""The repository's configuration files: read, applied, reverted, upgraded and fetched."""

import shlex

import pytest
from ruamel.yaml import YAML

from onebaton.core.config.overlay import OverlayConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import ConfigError
from onebaton.machines.node.files import File
from onebaton.machines.node_files.changes import APPLIED, BASIS, Edited, inherit
from onebaton.machines.node_files.overlay import directory
from onebaton.machines.node_files.overlay.fetch import ServerFiles, fetch_edits
from onebaton.machines.node_files.overlay.merge import Merge
from onebaton.machines.node_files.overlay.model import Applied, Entry, syntax_of
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.machines.node_files.settings.blocks import Blocks

ONED, FLOW, SCHED = "etc/one/oned.conf", "etc/one/oneflow-server.conf", "etc/one/sched.conf"
KVMRC, HOOK = "var/lib/one/remotes/etc/vmm/kvm/kvmrc", "var/lib/one/remotes/hooks/billing.sh"
OLD = {
    ONED: """# MAX_CONN is not set
MAC_PREFIX = "02:00"
MANAGER_TIMER = 15
LOG = [ SYSTEM = "file", DEBUG_LEVEL = 3 ]
TM_MAD = [ ARGUMENTS = "-t 15 -d shared,ssh" ]
VM_MAD = [ NAME = "kvm", KEEP = "yes" ]
VM_MAD = [ NAME = "lxc", KEEP = "no" ]
VM_RESTRICTED_ATTR = "NIC/MAC"
VM_RESTRICTED_ATTR = "RAW"
""",
    FLOW: "# The server\n:host: 127.0.0.1\n\n:log:\n  # 0 to 3\n  :level: 2\n\n:retries: 5\n",
    KVMRC: "export LANG=C\n#SHUTDOWN_TIMEOUT=1\nif true; then\n  X=1\nfi\n",
    SCHED: "MAX_DISPATCH = 30\n",
}
NEW = {
    ONED: OLD[ONED].replace("ssh", "ssh,local").replace("= 15", "= 30") + "NEW = 1\n",
    FLOW: OLD[FLOW] + "\n:page_size: 10\n",
    KVMRC: OLD[KVMRC],
}
CHANGES = {
    ONED: """mac_prefix = "02:4e"
LOG = [ DEBUG_LEVEL = 2 ]
TM_MAD = [ ARGUMENTS = "-t 15 -d shared,ssh,acme" ]
VM_MAD = [ NAME = "acme", KEEP = "no" ]
-VM_MAD = [ NAME = "lxc" ]
VM_RESTRICTED_ATTR = "COST"
-VM_RESTRICTED_ATTR = "RAW"
""",
    FLOW: "# Ours\n:log:\n  :level: 3\n-:retries:\n",
    KVMRC: "export SHUTDOWN_TIMEOUT=20\n",
    HOOK: "#!/bin/sh\necho billed\n",
}
SCANNER = SecretScanner(list)
SECRET = "a\"b' $(c): #d"


def as_overlay(texts):
    return {name: Entry(text, text.startswith("#!")) for name, text in texts.items()}


def as_files(texts):
    return {name: File(text.encode()) for name, text in texts.items()}


class Machine:
    def __init__(self, release=OLD) -> None:
        self.release, self.image, self.files = release, as_files(release), as_files(release)

    @property
    def edited(self):
        differing = {n for n in self.image if self.files.get(n) != self.image[n]}
        present = {n: file for n, file in self.files.items() if file != self.image.get(n)}
        applied = present.pop(APPLIED, File(b"")).text
        originals = {name: self.image[name] for name in differing}
        digests = dict.fromkeys(differing, "")
        return Edited(present, originals, digests, addresses=("10.0.0.5",), applied=applied)

    @property
    def as_node(self):
        return ServerFiles("a1", self.edited, self.image)

    def edit(self, name, old, new):
        assert old in self.files[name].text
        self.files[name] = self.files[name].with_text(self.files[name].text.replace(old, new))
        return self

    def merge(self, changes, release=None, accepted=()):
        fresh = as_files(release or self.release)
        return Merge(as_overlay(changes), "a1", self.edited, fresh, accepted)

    def roll(self, changes, release=None, accepted=()):
        new = Machine(release or self.release)
        inherited = inherit(self.edited, new.image).files
        files = self.merge(changes, release, accepted).apply(inherited, lambda _name: SECRET)
        new.files |= {ONED if name == BASIS[ONED] else name: file for name, file in files.items()}
        return new

    def list_conflicts(self, changes, release=None):
        return [found.evidence for found in self.merge(changes, release).find_conflicts()]

    def read(self, name):
        values = syntax_of(name, is_shipped=name in self.image).read(self.files[name].text)
        return {str(key): value for key, value in values.items()}

    def read_all(self):
        return {name: self.read(name) for name in self.files if name != APPLIED}


def test_changes_are_merged_into_the_releases_files():
    node = Machine().roll(CHANGES)
    assert node.read(ONED) == {
        "MAC_PREFIX": "02:4e",
        "MANAGER_TIMER": "15",
        "LOG/SYSTEM": "file",
        "LOG/DEBUG_LEVEL": "2",
        "TM_MAD/ARGUMENTS": "-t 15 -d shared,ssh,acme",
        "VM_MAD/kvm/NAME": "kvm",
        "VM_MAD/kvm/KEEP": "yes",
        "VM_MAD/acme/NAME": "acme",
        "VM_MAD/acme/KEEP": "no",
        "VM_RESTRICTED_ATTR/NIC/MAC": "NIC/MAC",
        "VM_RESTRICTED_ATTR/COST": "COST",
    }
    assert node.files[FLOW].text == "# The server\n:host: 127.0.0.1\n\n:log:\n  :level: 3\n\n"
    assert node.files[KVMRC].text == OLD[KVMRC] + CHANGES[KVMRC]
    assert node.files[HOOK] == File(CHANGES[HOOK].encode(), 0o755, "oneadmin")
    assert ([*node.as_node.list_edits()], node.list_conflicts(CHANGES)) == ([], [])
    assert node.roll(CHANGES).read_all() == node.read_all()


def test_a_revert_undoes_the_changes_and_keeps_an_edit_beside_them():
    node = Machine().roll(CHANGES).edit(ONED, "= 15", "= 7")
    assert node.list_conflicts({}) == []
    assert node.roll({}).read_all() == Machine().edit(ONED, "= 15", "= 7").read_all()


def test_changes_survive_an_upgrade_and_gain_the_new_releases_drivers():
    changes = {ONED: CHANGES[ONED] + "MANAGER_TIMER = 15\n"}
    node = Machine().roll(changes).roll(changes, NEW).roll(changes)
    found = node.read(ONED)
    assert found["TM_MAD/ARGUMENTS"] == "-t 15 -d shared,ssh,local,acme"
    assert (found["MAC_PREFIX"], found["MANAGER_TIMER"], found["NEW"]) == ("02:4e", "15", "1")
    assert ([*node.as_node.list_edits()], node.list_conflicts(changes)) == ([], [])
    fetched, _ = fetch_edits(as_overlay(changes), [node.as_node], SCANNER)
    assert fetched[ONED].text == changes[ONED].replace("ssh,", "ssh,local,")


def test_only_a_new_change_of_a_file_that_the_release_lacks_is_refused():
    changes = {SCHED: "MAX_DISPATCH = 60\n"}
    assert Machine().edit(SCHED, "30", "60").list_conflicts(changes, NEW) == []
    assert Machine().list_conflicts(changes, NEW) == [
        "configuration.directory changes MAX_DISPATCH there"
    ]


@pytest.mark.parametrize("later", [CHANGES, {}, {ONED: "MAC_PREFIX = 02:99\n"}])
@pytest.mark.parametrize("by_hand", ["02:11", "02:00"])
def test_a_conflicting_edit_is_shown_and_stays(later, by_hand):
    node = Machine().roll(CHANGES).edit(ONED, "02:4e", by_hand)
    is_wanted = (later, by_hand) == ({}, "02:00")
    # A replacement in between does not hide it.
    for machine in (node, node.roll(CHANGES)):
        assert machine.list_conflicts(later) == ["MAC_PREFIX"] * (not is_wanted)
        assert machine.roll(later).read(ONED)["MAC_PREFIX"] == by_hand
    forced = node.roll(later, accepted=[f"edit:/{ONED}"])
    assert forced.read_all() == Machine().roll(later).read_all()


def test_an_edited_hook_is_neither_replaced_nor_removed():
    node = Machine().roll(CHANGES).edit(HOOK, "billed", "paid")
    assert node.list_conflicts({}) == ["its content"]
    assert "paid" in node.roll({}).files[HOOK].text


def test_a_secret_stays_text_and_is_not_fetched():
    changes = {FLOW: ":password: '${secret:x}'\n", KVMRC: "export PASS=${secret:x} # ours\n"}
    node = Machine().roll(changes)
    assert YAML(typ="safe").load(node.files[FLOW].text)[":password"] == SECRET
    assert shlex.split(node.read(KVMRC)["PASS"])[1] == f"PASS={SECRET}"
    assert "$(c)" not in node.files[APPLIED].text
    assert fetch_edits(as_overlay(changes), [node.as_node], SCANNER) == (as_overlay(changes), [])


def test_fetched_edits_give_a_fresh_node_the_same_files():
    machine = Machine().roll(CHANGES)
    del machine.files[APPLIED]
    overlay, warnings = fetch_edits({}, [ServerFiles("fe1", machine.edited)], SCANNER)
    texts = {name: entry.text for name, entry in overlay.items()}
    assert (warnings, overlay, machine.list_conflicts(texts)) == ([], as_overlay(texts), [])
    assert Machine().roll(texts).read_all() == machine.read_all()
    assert "MANAGER_TIMER" not in texts[ONED]


@pytest.mark.parametrize(
    ("line", "other", "reason"),
    [
        (":password: hunter2", ":password: hunter2", "may hold a secret"),
        (":url: http://me:hunter2@db", ":url: http://me:hunter2@db", "may hold a secret"),
        (":bind: 10.0.0.5", ":bind: 10.0.0.5", "the address of one server"),
        (":size: 1", "", "differs between the servers"),
    ],
)
def test_what_is_not_fetched_is_named(line, other, reason):
    machines = [Machine().edit(FLOW, "# The server", text) for text in (line, other)]
    overlay, (warning,) = fetch_edits(
        {}, [ServerFiles("fe", one.edited) for one in machines], SCANNER
    )
    assert (overlay, reason in warning, "hunter2" in warning) == ({}, True, False)


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        (":a:\n  - x\n  - 'y'", ":a:\n- x\n- y", True),
        (":a: '10.0.0.1'", ":a: 10.0.0.1", True),
        (":a: [x, y]", ":a: [y, x]", False),
        (":a: 'no'", ":a: no", False),
        (":a: ':x'", ":a: :x", False),
        (":a: '1'", ":a: 1", False),
        (":a: [", ":a: x", False),
    ],
)
def test_the_layout_of_yaml_is_no_edit(one, other, is_same):
    assert Blocks().matches(one, other) is is_same


def test_a_fetch_keeps_comments_and_changes_that_are_not_rolled_out():
    node = Machine().roll(CHANGES).edit(ONED, "02:4e", "02:11").edit(FLOW, "level: 3", "level: 0")
    pending = {**CHANGES, ONED: CHANGES[ONED].replace("02:4e", "02:99")}
    overlay, (warning,) = fetch_edits(as_overlay(pending), [node.as_node], SCANNER)
    assert overlay == as_overlay({**pending, FLOW: CHANGES[FLOW].replace("3", "0")})
    assert "MAC_PREFIX: the repository changes it too" in warning


def check(tmp_path, name, text):
    directory.write_overlay(tmp_path, {}, {name: Entry(text)})
    settings = OverlayConfig(directory=str(tmp_path), secrets={"x": SecretSource(env="X")})
    directory.check_overlay(settings, overlay := directory.read_overlay(settings), as_files(OLD))
    return [*directory.list_unknown_settings(overlay, as_files(OLD), None)]


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        (ONED, "LOG = [ A = 1 B = 2 ]", ":2: a comma or ] is missing"),
        (ONED, 'MAC_PREFIX = "02', ":2: a value is missing"),
        (ONED, "RAFT = [\nLOG_RETENTION = 5 ]", ":3: onebaton sets RAFT/LOG_RETENTION itself"),
        (ONED, "A = 1\na = 2", ":3: A is set twice"),
        (ONED, "LOG = 3", ":2: LOG must be a list"),
        (ONED, "VM_MAD = [ KEEP = no ]", ":2: VM_MAD needs its NAME"),
        (ONED, "MANAGER_TIMER = soon", ":2: MANAGER_TIMER must be a number"),
        (ONED, "MANAGER_TIMER =", ":2: MANAGER_TIMER must be a number"),
        (ONED, "A\xa0= 1", ":2: NAME = is missing"),
        (ONED, "A = ${secret:y}", ":2: configuration.secrets has no y"),
        (FLOW, ":log:\n  :a: 1\n   :b: 2", ":4: this is no valid YAML"),
        (FLOW, ":host 1", ":2: this is no setting"),
        (FLOW, "HOST=1", ":2: the settings of this file have the form `:key: value`"),
        (FLOW, ":url: a${secret:x}", ":2: a secret must be a whole value"),
        (KVMRC, 'A="b', ":2: a closing quotation mark"),
        (HOOK, "-----BEGIN PRIVATE KEY-----", ":2: a private key"),
        ("oned.conf", "A = 1", ": it is not below etc/one/"),
    ],
)
def test_an_error_has_its_file_and_line(tmp_path, name, text, problem):
    with pytest.raises(ConfigError) as refusal:
        check(tmp_path, name, f"# ours\n{text}\n")
    (detail,) = refusal.value.details
    assert detail.startswith(f"{tmp_path / name}{problem}")
    assert ("no-break space" in detail) == ("\xa0" in text)


@pytest.mark.parametrize("is_in_effect", [False, True])
def test_a_renamed_setting_gets_a_warning_unless_the_servers_have_it(is_in_effect):
    name, setting = "etc/one/onegate-server.conf", ":host: 0.0.0.0\n"
    server = Machine({name: "# :host: 127.0.0.1\n:port: 1\n"}).edit(name, ":port: 1", ":port: 2")
    server = server.edit(name, ":port", f"{setting}:port") if is_in_effect else server
    image = as_files({name: ":server:\n  :bind: 127.0.0.1\n"})
    warnings = directory.list_unknown_settings({name: Entry(setting)}, image, server.edited)
    assert len([*warnings]) == (0 if is_in_effect else 1)


def test_a_setting_that_the_repository_has_applied_gets_no_warning_again():
    name = "etc/one/onegate-server.conf"
    overlay, image = {name: Entry(":host: 0.0.0.0\n")}, as_files({name: ":bind: 127.0.0.1\n"})
    edited = Edited({}, {}, {}, applied=Applied(overlay).as_file().text)
    assert not [*directory.list_unknown_settings(overlay, image, edited)]


@pytest.mark.parametrize(
    ("name", "meant"),
    [("etc/one/oned.cnf", ONED), ("etc/one/kvmrc", KVMRC), ("etc/one/acme.conf", ""), (HOOK, "")],
)
def test_a_misplaced_file_gets_a_warning(tmp_path, name, meant):
    warning = f"the release has no /{name}, but /{meant}: check the file's path"
    assert check(tmp_path, name, "A=1") == ([warning] if meant else [])


def test_a_misspelt_setting_gets_a_warning(tmp_path):
    assert check(tmp_path, ONED, "\ufeffMAX_CONN = 5\r\nMAC_PREFX = 1") == [
        f"/{ONED} of the release does not mention MAC_PREFX: check its spelling"
    ]
