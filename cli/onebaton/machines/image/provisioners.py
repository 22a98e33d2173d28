"""Collects what ``image.provisioners`` read. Packer runs in a directory that has nothing else."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from onebaton.core.config.provisioners import ProvisionerConfig
from onebaton.core.errors import ConfigError

#: In the build directory.
DIRECTORY = "provisioners"
#: These differ between checkouts of one commit.
_SKIPPED = frozenset({".git", "__pycache__"})
_ANSIBLE_PLUGIN = {"ansible": ">= 1.1.0"}


class File(NamedTuple):
    """As in git, the executable bit is the only permission that counts."""

    content: bytes
    mode: int


def read_files(provisioners: Sequence[ProvisionerConfig]) -> dict[str, File]:
    """The files by their paths in :data:`DIRECTORY`; ConfigError lists every problem."""
    problems, files = [], {}
    taken: dict[str, Path] = {}
    named = (Path(os.path.normpath(path)) for one in provisioners for path in one.files)
    for path in dict.fromkeys(named):
        if taken.setdefault(path.name, path) != path:
            problems.append(f"{path} has the same name as {taken[path.name]}")
        try:
            for file in _walk(path):
                mode = 0o755 if file.stat().st_mode & 0o100 else 0o644
                files[file.relative_to(path.parent).as_posix()] = File(file.read_bytes(), mode)
        except OSError as error:
            problems.append(f"{error.filename}: {error.strerror}")
    if problems:
        raise ConfigError(
            "files of image.provisioners cannot be baked",
            details=problems,
            resolution="Correct `image.provisioners` in cluster.yaml.",
        )
    return files


def _walk(path: Path) -> Iterator[Path]:
    """Follows links, because their targets are what a provisioner reads."""
    if not path.is_dir():
        yield path
        return
    for entry in sorted(path.iterdir()):
        if entry.name not in _SKIPPED:
            yield from _walk(entry)


def stage(directory: Path, files: Mapping[str, File]) -> None:
    """Write the files with permissions that do not depend on the umask."""
    directory.mkdir()
    # Without one in its working directory, Ansible would read this machine's settings.
    for name, file in {"ansible.cfg": File(b"", 0o644), **files}.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(file.content)
        path.chmod(file.mode)
    for place, _, _ in os.walk(directory):
        Path(place).chmod(0o755)


def list_plugins(provisioners: Sequence[ProvisionerConfig]) -> Mapping[str, str]:
    """The plugins that Packer 1.7+ fetches. It finds any other among those that are installed."""
    return _ANSIBLE_PLUGIN if _has_ansible(provisioners) else {}


def environment(provisioners: Sequence[ProvisionerConfig], build: Path) -> Mapping[str, str]:
    """What the provisioners need in Packer's environment; ``build`` is the build directory."""
    if not _has_ansible(provisioners):
        return {}
    return {
        # The roles and collections of this machine's user are no inputs.
        "ANSIBLE_HOME": str(build / "ansible"),
        # A socket's path is limited to 108 bytes.
        "ANSIBLE_SSH_CONTROL_PATH_DIR": "~/.ansible/cp",
        # Packer's ssh proxy on loopback signs with SHA-1, and lacks the SFTP of OpenSSH 9's scp.
        "ANSIBLE_SSH_COMMON_ARGS": "-oHostKeyAlgorithms=+ssh-rsa -oPubkeyAcceptedKeyTypes=+ssh-rsa",
        "ANSIBLE_SSH_TRANSFER_METHOD": "piped",
    }


def _has_ansible(provisioners: Sequence[ProvisionerConfig]) -> bool:
    return any(one.type in ("ansible", "ansible-local") for one in provisioners)
