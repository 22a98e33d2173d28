"""``adopt`` and ``init`` keep passwords, keys and the local state out of git."""

from pathlib import Path

import pytest

from onebaton.core import process
from onebaton.core.errors import UnavailableError
from onebaton.main import main


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    process.run(["git", "init", "--quiet"], timeout_s=60)


def create(*names: str) -> None:
    for path in map(Path, names):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("made-up")


def list_addable() -> set[str]:
    words = ["git", "ls-files", "--others", "--exclude-standard"]
    return {*process.run(words, timeout_s=60).stdout.splitlines()}


def test_init_adds_to_the_operators_own_rules_once():
    Path(".gitignore").write_text("*.log")
    create("a.log", ".onebaton/lock", "secrets/oneadmin", "files/etc/secrets/README")
    assert main(["init"]) == 0
    text = Path(".gitignore").read_text()
    assert (main(["init", "--force"]), Path(".gitignore").read_text()) == (0, text)
    assert list_addable() == {".gitignore", "cluster.yaml", "files/etc/secrets/README"}


@pytest.mark.parametrize(("directory", "password"), [(".", "oneadmin_password"), ("a", "p [1] ")])
def test_even_an_adoption_that_fails_leaves_no_secret_to_add(monkeypatch, directory, password):
    def fail(*_arguments, **_options):
        raise UnavailableError("no connection")

    monkeypatch.setattr("onebaton.usecases.adopt.adopt_zone", fail)
    create(password, "key", "key.pub", f"{directory}/.onebaton/known_hosts")
    options = ("--password-file", password, "--ssh-key", "key", "--out", f"{directory}/c.yaml")
    assert main(["adopt", "127.0.0.1", *options]) == UnavailableError.status
    assert {Path(name).name for name in list_addable()} == {".gitignore", "key.pub"}
