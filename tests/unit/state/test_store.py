"""What only a folder can get wrong."""

from pathlib import Path

import pytest

from onebaton.core.errors import UnavailableError
from onebaton.core.state.store import DirectoryStore, os


def test_a_write_that_is_interrupted_leaves_the_old_content_and_no_leftover(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    store = DirectoryStore(tmp_path)
    store.write("images/a.json", b"old")

    def full(_: int) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(UnavailableError, match="No space left") as raised:
        store.write("images/a.json", b"new")
    assert raised.value.resolution is not None
    monkeypatch.undo()
    assert store.read("images/a.json") == b"old"
    assert [path.name for path in (tmp_path / "images").iterdir()] == ["a.json"]


def test_a_write_that_is_complete_when_the_directory_becomes_read_only_has_not_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    def read_only(*_: object, **__: object) -> None:
        # Linux answers so even for a file that is not there.
        raise OSError(30, "Read-only file system")

    monkeypatch.setattr(Path, "unlink", read_only)
    store = DirectoryStore(tmp_path)
    store.write("images/a.json", b"new")
    assert store.read("images/a.json") == b"new"


def test_files_being_written_are_no_keys(tmp_path: Path):
    store = DirectoryStore(tmp_path)
    store.write("images/a.json", b"")
    (tmp_path / "images" / ".writing-xyz").write_bytes(b"half")
    assert list(store.keys("images/")) == ["images/a.json"]


def test_a_directory_in_the_place_of_a_file_is_reported(tmp_path: Path):
    (tmp_path / "a").mkdir()
    with pytest.raises(UnavailableError, match="cannot read"):
        DirectoryStore(tmp_path).read("a")
