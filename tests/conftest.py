"""What all tests share: several processes run them, and tests of one zone stay in one process."""

import os
import shutil
from collections.abc import Generator
from pathlib import Path

import pytest
from tests.integration.aws_calls import RECORDED
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from onebaton.errors import OnebatonError

# xdist gives its processes a screen's width; commands are to write logs, as in a pipeline.
os.environ.pop("COLUMNS", None)
# Collecting garbage is a third of what Terraform and its providers do.
os.environ.setdefault("GOGC", "400")

#: Needs real OpenNebula packages, and is collected only when it is named: ``make test-real``.
collect_ignore = ["real"]

#: How much of each line of an error a failed test shows, in characters: a command may be a script.
SHOWN = 300

#: Files of ``tests/e2e`` with zones of their own: the longest ones, never both at the same time.
ZONES_OF_THEIR_OWN = ("test_clone", "test_cutover")
#: Files of ``tests/faults`` whose tests build on each other, in a zone of their own.
FAULTS_WITH_OWN_ZONE = ("test_cut", "test_kept_generation", "test_slow_start")


class ByPlace(LoadScopeScheduling):
    """One file, one process; one zone of several files, one process as well.

    Each process has a zone for faults, and every test of them finds it healthy.
    """

    def _split_scope(self, nodeid: str) -> str:
        path = Path(nodeid.partition("::")[0])
        if path.parent.name == "faults" and path.stem not in FAULTS_WITH_OWN_ZONE:
            return nodeid
        if path.parent.name != "e2e":
            return str(path)
        return "zones of their own" if path.stem in ZONES_OF_THEIR_OWN else str(path.parent)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> ByPlace:
    """How tests are dealt out where several processes run them."""
    return ByPlace(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    call: pytest.CallInfo[None],
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """An error of ours is more than its message; what a program said comes before its script."""
    report = yield
    error = call.excinfo.value if call.excinfo is not None else None
    if isinstance(error, OnebatonError):
        told = [error.message, *error.details, error.resolution or ""]
        short = [part if len(part) <= SHOWN else f"{part[:SHOWN]} […]" for part in told]
        report.sections.append(("What the error tells", "\n".join(short)))
    return report


@pytest.fixture(scope="session")
def aws_calls() -> Path:
    """Folder in which each part of this process's tests notes what was asked of AWS."""
    folder = RECORDED / os.environ.get("PYTEST_XDIST_WORKER", "one")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    return folder
