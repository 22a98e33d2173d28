"""An empty mount point is not taken for a new directory."""

from pathlib import Path

import pytest

from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import UnavailableError
from onebaton.core.state import mounts
from onebaton.core.state.store import DirectoryStore
from onebaton.machines.image.repository import read_index


@pytest.fixture
def share(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    lines = [
        "/dev/root / ext4 defaults 0 1",
        "/dev/swap none swap sw",
        f"#old:/ {tmp_path} nfs",
        "proc /proc proc",
        rf"files:/zones {tmp_path}/a\040share nfs nofail 0 0",
    ]
    (tmp_path / "fstab").write_text("\n".join(lines))
    monkeypatch.setattr(mounts, "FSTAB", tmp_path / "fstab")
    (tmp_path / "a share").mkdir()
    return tmp_path / "a share"


def test_no_state_and_no_packages_are_read_from_an_empty_mount_point(share, tmp_path):
    (tmp_path / "link").symlink_to(share)
    for directory in (share, share / "lab", tmp_path / "link" / "lab"):
        with pytest.raises(UnavailableError, match="not mounted"):
            DirectoryStore(directory)
    with pytest.raises(UnavailableError, match="not mounted"):
        read_index(RepositoryConfig(url=str(share)))


def test_other_directories_and_an_existing_state_are_used(share, tmp_path):
    for directory in (tmp_path / "a shared one", Path("/proc/none")):
        assert DirectoryStore(directory).read("a") is None
    (share / "a").write_bytes(b"1")
    assert DirectoryStore(share).read("a") == b"1"
