"""Guards this process and its children, and collects their attempts."""

import atexit
import os
import shutil
import sys
import tempfile
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from tests.network.guard import Guard

HERE = Path(__file__).parent
WITHOUT_LAB = ("tests.unit", "tests.simulation")


@dataclass
class Session:
    guard: Guard
    _reported: int = 0

    @classmethod
    def start(cls) -> Self:
        log = Path(tempfile.gettempdir(), f"onebaton-network-{uuid.uuid4()}")
        session = cls(Guard(log, has_lab=False))
        words = sys.orig_argv
        session.enter(words[words.index("-m") + 1] if "-m" in words[:-1] else "")
        sys.addaudithook(session.guard.audit)
        _prepend("PYTHONPATH", HERE / "site")
        os.environ.update(TEST_NETWORK_PYTHON=sys.executable, TEST_NETWORK_SITE=str(HERE / "site"))
        # onebaton's ssh is the guard's script, which needs these variables.
        os.environ["ONEBATON_PASS_ENV"] = "TEST_NETWORK_*"
        # For the whole run: the thread of a call that has timed out can outlast its test's keys.
        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        if ssh := shutil.which("ssh"):
            os.environ.setdefault("TEST_NETWORK_SSH", ssh)
            _prepend("PATH", HERE / "bin")
        atexit.register(session._finish)
        return session

    def enter(self, module: str) -> None:
        """Apply the rules of this module's suite from now on."""
        self.guard.has_lab = not module.startswith(WITHOUT_LAB)
        os.environ.update(self.guard.environment)

    def take_report(self) -> str:
        """The attempts since the last report; empty if there was none."""
        log = self.guard.log
        attempts = log.read_text().splitlines()[self._reported :] if log.exists() else []
        self._reported += len(attempts)
        return "\n".join(
            f"blocked a connection to {attempt}: see docs/tests.md, Network guard"
            for attempt in dict.fromkeys(attempts)
        )

    def _finish(self) -> None:
        report = self.take_report()
        self.guard.log.unlink(missing_ok=True)
        if report:
            sys.stdout.flush()
            os.write(2, f"{report}\n".encode())
            os._exit(1)  # an exit handler has no other way to set the status


def _prepend(variable: str, directory: Path) -> None:
    os.environ[variable] = os.pathsep.join(filter(None, [str(directory), os.getenv(variable)]))
