"""A person who follows the manual, in the repository of a zone that `init` has described."""

import contextlib
import os
import pty
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from ruamel.yaml import YAML
from tests.e2e.lab import NO_MARKETPLACES
from tests.e2e.running import Outcome
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.estate import Estate
from tests.real.manual.pages import find_snippet
from tests.real.packages import FIRST

#: The lab keeps its own files in the same directory.
UNTRACKED = "/*\n!/.gitignore\n!/cluster.*\n!/opennebula\n"
TESTERS_PASSWORD = "only-for-staging"


class InitEstate(Estate):
    has_fireedge = False

    @property
    def session(self) -> str:
        return f"oneadmin:{(self.folder / 'secrets/oneadmin').read_text().strip()}"


@dataclass
class Reader:
    """``names`` are the lab's, by the examples that they replace in the manual's text.

    :ivar done: the commands and blocks that have been used, as they are written.
    """

    administrator: Administrator
    done: set[str] = field(default_factory=set)

    @property
    def estate(self) -> Estate:
        return self.administrator.estate

    @property
    def generation(self) -> str:
        return "a" if self.estate.leader() in self.estate.addresses("a") else "b"

    def run(self, command: str, names: Mapping[str, str] | None = None, **how) -> Outcome:
        """Run a command. It counts for the manual if a page has exactly these words."""
        self.done.add(command)
        return self.sh(_fill(command, names), **how)

    def run_block(self, words: str, names: Mapping[str, str] | None = None) -> Outcome:
        """Run the block that has these words."""
        return self.sh(self.read_block(words, names))

    def merge_block(self, words: str, names: Mapping[str, str]) -> None:
        """Add the settings of the block that has these words to ``cluster.yaml``."""
        with self.administrator.edit() as settings:
            for key, section in YAML(typ="safe").load(self.read_block(words, names)).items():
                settings.setdefault(key, {}).update(section)

    def read_block(self, words: str, names: Mapping[str, str] | None = None) -> str:
        self.done.add(block := find_snippet(words))
        return _fill(block, names)

    def sh(
        self, script: str, *, statuses: tuple[int, ...] = (0,), types: str = "", asks: bool = False
    ) -> Outcome:
        """:param asks: standard input is a terminal, on which the reader answers yes."""
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        with _agreeing() if asks else contextlib.nullcontext() as terminal:
            done = subprocess.run(
                ["bash", "-euc", script],
                cwd=self.estate.folder,
                env={**os.environ, "PATH": path, "STAGING_PASSWORD": TESTERS_PASSWORD},
                **({"stdin": terminal} if asks else {"input": types}),
                capture_output=True,
                text=True,
                timeout=COMMAND_TIMEOUT_S,
                check=False,
            )
        outcome = Outcome(done.returncode, done.stdout, done.stderr)
        status = outcome.status if outcome.status in statuses else statuses[0]
        return self.administrator.record([script], outcome, status=status)

    def commit(self, subject: str) -> None:
        self.sh(f"git add --all && git commit --message '{subject}'")

    def describe_zone(self) -> None:
        """Run ``init``, and do what its file asks for."""
        estate, config = self.estate, self.administrator.config
        url = str(self.administrator.packages.repository(FIRST)["url"])
        for name in ("secrets", "second"):
            shutil.rmtree(estate.folder / name, ignore_errors=True)
        self.sh(
            "rm -f cluster.yaml .gitignore; git init; git config commit.gpgsign false\n"
            "git config user.name Op; git config user.email op@example.org\n"
            f"onebaton init --name {estate.name} --version {FIRST} --repository {shlex.quote(url)}"
        )
        (estate.folder / ".git/info").mkdir(exist_ok=True)
        (estate.folder / ".git/info/exclude").write_text(UNTRACKED)
        # The lab has the key of a remote repository already.
        self.sh("\n".join(re.findall(r"^#   (?!.*://)(.*)", config.read_text(), re.MULTILINE)))
        config.write_text(config.read_text().replace("192.0.2.", f"{estate.net}."))
        self.administrator.choose_release(FIRST)
        with self.administrator.edit() as settings:
            settings["image"]["scripts"] = [str(NO_MARKETPLACES)]
            # There the lab keeps the images for its next run.
            settings["state"] = "state"
        self.sh("onebaton config check")


def _fill(text: str, names: Mapping[str, str] | None) -> str:
    for example, name in (names or {}).items():
        text = text.replace(example, name)
    return text


@contextlib.contextmanager
def _agreeing() -> Iterator[int]:
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"y\n")
        yield terminal
    finally:
        os.close(keyboard)
        os.close(terminal)
