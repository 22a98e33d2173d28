"""Pins the running onebaton and its dependencies, so that the jobs install exactly these."""

import hashlib
import platform
import sys
import sysconfig
import tempfile
from collections.abc import Iterable
from importlib.util import find_spec
from pathlib import Path

from packaging.utils import parse_wheel_filename

from onebaton.core import process
from onebaton.core.config.wheels import list_installed, pack_wheel
from onebaton.core.environment import Needs
from onebaton.core.errors import DeadlineError, UnavailableError

REQUIREMENTS, PACKAGES = "requirements.txt", "packages"
HEADING = "# Written by `onebaton init --pipeline`. Run that again to pin another onebaton.\n"
_PIP = Needs(("PIP_*", "NETRC"))


def is_operators_own(directory: Path) -> bool:
    file = directory / REQUIREMENTS
    return file.exists() and not file.read_text("utf-8", "replace").startswith(HEADING)


def pin_installation(directory: str, *, all_wheels: bool) -> dict[str, bytes]:
    """The list of hashes and the wheels to commit, by their paths in the repository.

    A dependency comes from the runner's package index if this machine's index has a wheel of it.
    The others are packed, because the jobs build nothing. onebaton is always packed, and listed
    by its path: on PyPI, its name belongs to another project.
    """
    installed = list_installed()
    wanted = [f"{name}=={one.version}" for name, one in installed.items() if name != "onebaton"]
    digests = {} if all_wheels else _hash_published_wheels(wanted)
    python = f"{sysconfig.get_python_version()} on {platform.system()} {platform.machine()}"
    lines, files = [f"# Python {python}", *(["--no-index"] if all_wheels else [])], {}
    for name, one in sorted(installed.items()):
        if name in digests:
            lines.append(f"{name}=={one.version} --hash=sha256:{digests[name]}")
        else:
            file, content = pack_wheel(name, one)
            files[path := f"{directory}/{PACKAGES}/{file}"] = content
            lines.append(f"./{path} --hash=sha256:{hashlib.sha256(content).hexdigest()}")
    return files | {f"{directory}/{REQUIREMENTS}": (HEADING + "\n".join(lines) + "\n").encode()}


def _hash_published_wheels(requirements: Iterable[str]) -> dict[str, str]:
    """The SHA-256 of each package's wheel in the index. A package may have only an sdist."""
    download = ["-m", "pip", "download", "--quiet", "--no-input", "--no-deps", "--prefer-binary"]
    with tempfile.TemporaryDirectory(prefix="onebaton-") as scratch:
        python = sys.executable
        try:
            if find_spec("pip") is None:  # as after `uv tool install`
                process.run([python, "-m", "venv", f"{scratch}/venv"], timeout_s=120, needs=_PIP)
                python = f"{scratch}/venv/bin/python"
            argv = [python, *download, *requirements]
            process.run(argv, timeout_s=900, needs=_PIP, cwd=Path(scratch), what="pip")
        except (process.ProgramError, DeadlineError) as error:
            raise UnavailableError(
                f"the hashes of onebaton's dependencies cannot be fetched: {error.message}",
                details=error.details[:-1],  # without the long command line
                resolution="Correct what pip reports. Without a package index, pass --all-wheels.",
            ) from error
        return {
            parse_wheel_filename(wheel.name)[0]: hashlib.sha256(wheel.read_bytes()).hexdigest()
            for wheel in Path(scratch).glob("*.whl")
        }
