"""Gives a release's packages the number of a later patch release, which onebaton cannot know."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.real.packages import Packages


def add_renumbered(packages: Packages, release: str, number: str, directory: Path) -> Packages:
    """A copy of a local repository with both. ``oned`` itself still reports ``release``."""
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(packages.location, directory)
    for package in packages.release(release):
        with tempfile.TemporaryDirectory(dir="/var/tmp") as scratch:
            tree = Path(scratch, "tree")
            _run("dpkg-deb", "--raw-extract", directory / package.filename, tree)
            for file in (tree / "DEBIAN/control", tree / "var/lib/one/remotes/VERSION"):
                if file.exists():
                    file.write_text(file.read_text().replace(release, number))
            _update_digests(tree)
            _run("dpkg-deb", "-Zgzip", "-z1", "--build", tree, directory)
    index = _run("dpkg-scanpackages", "--multiversion", ".", cwd=directory)
    (directory / "Packages").write_text(index)
    return Packages(str(directory))


def _update_digests(tree: Path) -> None:
    if (digests := tree / "DEBIAN/md5sums").exists():
        names = [line.split(maxsplit=1)[1] for line in digests.read_text().splitlines()]
        digests.write_text(_run("md5sum", "--", *names, cwd=tree) if names else "")


def _run(*words: object, cwd: Path | None = None) -> str:
    argv = [*map(str, words)]
    return subprocess.run(
        argv, cwd=cwd, check=True, capture_output=True, text=True, timeout=300
    ).stdout
