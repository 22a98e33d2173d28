"""What an operator does with the zone's repository, as docs/day-two.md describes it."""

import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree.ElementTree import fromstring

from tests.e2e.lab import ROOT
from tests.e2e.running import wait_until
from tests.real.administrator import CHANGES, COMMAND_TIMEOUT_S, Administrator
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import working
from tests.real.packages import LATEST
from tests.real.zone import Zone

ONED, HOOK = "etc/one/oned.conf", "var/lib/one/remotes/hooks/audit.sh"
WRITES_HZ = 2.0
#: This cloud has no image datastore on the leader's own disk.
ABSENT = ("local-persistent",)


def read_procedure(heading: str, number: int = 0) -> str:
    """A block of commands in the manual."""
    section = (ROOT / "docs/day-two.md").read_text().split(f"\n## {heading}\n")[1]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[number]


@dataclass(frozen=True)
class Repository:
    administrator: Administrator
    site: FileSite
    zone: Zone

    @property
    def generation(self) -> str:
        estate = self.zone.estate
        return "a" if estate.leader() in estate.addresses("a") else "b"

    def locate(self, name: str) -> Path:
        return self.zone.estate.folder / "opennebula" / name

    def append(self, name: str, text: str) -> None:
        self.locate(name).parent.mkdir(parents=True, exist_ok=True)
        with self.locate(name).open("a") as file:
            file.write(text)

    @contextlib.contextmanager
    def trying(self, name: str, text: str) -> Iterator[None]:
        """The change is reverted after the block."""
        path = self.locate(name)
        before = path.read_text() if path.exists() else None
        self.append(name, text)
        try:
            yield
        finally:
            path.unlink() if before is None else path.write_text(before)

    @contextlib.contextmanager
    def changing_setting(self) -> Iterator[None]:
        """The block has to roll a new value of a setting of oned.conf out."""
        name, file = "SESSION_EXPIRATION_TIME", self.locate(ONED)
        value = str(int(self.read_setting(name) or 0) + 1)
        others = re.sub(f"{name}.*\n", "", file.read_text())
        file.write_text(f"{others}{name} = {value}\n")
        yield
        assert self.read_setting(name) == value

    def sh(self, script: str, *, status: int = 0) -> str:
        """In the repository's directory."""
        done = subprocess.run(
            ["bash", "-euc", script],
            cwd=self.zone.estate.folder,
            env={**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
        assert done.returncode == status, done.stderr + done.stdout
        return done.stdout

    def list_changes(self) -> list[str]:
        return json.loads(self.administrator.onebaton("plan", "--json", status=CHANGES).out)[
            "changes"
        ]

    @contextlib.contextmanager
    def in_use(self, what: str, *, failovers: int) -> Iterator[None]:
        """Clients write during the block, and users work if the leader changes."""
        former = self.generation
        users = working(self.site, absent=ABSENT) if failovers else contextlib.nullcontext()
        with self.zone.under_writes(what, vip_hz=WRITES_HZ), users:
            yield
        self.zone.verify(self.generation, LATEST, led_by=[former] + [self.generation] * failovers)

    def roll_out(self, what: str, *, failovers: int = 1) -> None:
        with self.in_use(what, failovers=failovers):
            self.administrator.onebaton("rollout")
        assert "nothing to do" in self.administrator.onebaton("plan").out

    def read_setting(self, name: str) -> str:
        """As the leader's oned has loaded it."""
        return fromstring(self.site.call("system.config")).findtext(name)

    def require_hook_runs(self) -> None:
        """Registers it by the manual, and deletes it again."""
        hook = int(self.sh(read_procedure("Adding a hook", 1)).split()[-1])
        estate = self.zone.estate

        def has_run() -> str:
            self.site.call("user.delete", self.site.call("user.allocate", "audited", "x", "", []))
            return estate.sh(estate.leader(), "cat /var/log/one/audit.log || true")

        wait_until("the hook", has_run, interval_s=3)
        self.site.call("hook.delete", hook)
