"""A file with a secret that no keyword reveals is carried, and not copied for baking."""

from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.files import File, pack_files
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.upgrade.adoption import inventory
from onebaton.upgrade.adoption.scan import Entry, Scan

TEXTS = {"plain": b"logger done", "fence": b"ipmitool -P hunter2", "own": b"notify plum-tart"}


def test_only_a_file_that_was_read_and_has_no_secret_is_baked(monkeypatch):
    paths = [f"/etc/{name}" for name in (*TEXTS, "unread")]
    records = {"own": [["yes"]], "system": [["debian", "12"]], "text": [[p] for p in paths]}
    records["hostname"] = [["fe1"]]
    entries = tuple(Entry(path, "f", 0o755, "root:root", 9) for path in paths)
    archive = pack_files({f"etc/{name}": File(text) for name, text in TEXTS.items()})
    monkeypatch.setattr(inventory, "scan", lambda *_: Scan("127.0.0.1", records, entries))
    monkeypatch.setattr(inventory, "read_paths", lambda *_: archive)
    scanner = SecretScanner(lambda: [Secret("plum-tart")])
    found = inventory.take(None, [SshTarget("fe1", "")], scanner=scanner)
    fates = {item.id: item.fate for item in found.items}
    assert fates == dict.fromkeys(paths, "carried") | {"/etc/plain": "baked"}
