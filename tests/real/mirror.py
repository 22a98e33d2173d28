"""Gives the lab's machines a signed mirror in the vendor's layout as their package source."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

from tests.e2e.mirror import Mirror, serve_mirror
from tests.real.estate import Estate
from tests.real.packages import FIRST, LATEST, Packages

KEY = "/etc/apt/keyrings/opennebula.asc"


@contextlib.contextmanager
def mirror_of(estate: Estate, packages: Packages) -> Iterator[Mirror]:
    """The packages have to be in a local directory."""
    with serve_mirror(f"{estate.net}.1") as served:
        for directory, release in (("6.10", FIRST), ("7.4", LATEST), (LATEST, LATEST)):
            served.publish(f"{directory}/Debian/12", release, Path(packages.location))
        source = f"deb [signed-by={KEY}] {served.url}/6.10/Debian/12 stable opennebula"
        script = f"echo '{served.sign()}' > {KEY}; "
        script += f"echo '{source}' > /etc/apt/sources.list.d/opennebula.list; apt-get update"
        for address in (*estate.running(), *estate.hypervisors):
            estate.sh(address, script)
        (estate.folder / "opennebula.asc").unlink(missing_ok=True)
        yield served
