"""Shared test setup. Tests run in several processes; the tests of one zone stay in one."""

import gc
import os
import shutil
import signal
from collections.abc import Generator
from pathlib import Path

import pytest
from hypothesis import settings
from tests.integration.aws_calls import RECORDED
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from onebaton.core.errors import OnebatonError

# xdist sets a terminal width, but commands must write plain logs, as in a pipeline.
os.environ.pop("COLUMNS", None)
# Garbage collection takes a third of the time of Terraform and its providers.
os.environ.setdefault("GOGC", "400")
# A script's background job ignores SIGINT, and so would the commands that the tests interrupt.
signal.signal(signal.SIGINT, signal.default_int_handler)
# A busy machine must not fail a test.
settings.register_profile("untimed", settings(), deadline=None)
settings.load_profile("untimed")

#: Needs real OpenNebula packages, and is collected only when it is named: ``make test-real``.
collect_ignore = ["real"]

#: Limit for each line of an error in a test report: a command may be a whole script.
MAX_LINE_LENGTH = 300

#: Files of ``tests/e2e`` with zones of their own: together, they take half of the time.
ZONES_OF_THEIR_OWN = ("test_adopt", "test_clone", "test_cutover")
#: Files of ``tests/faults`` whose tests build on each other, in a zone of their own.
FAULTS_WITH_OWN_ZONE = {
    path.stem
    for path in Path(__file__).parent.glob("faults/test_*.py")
    if 'scope="module"' in path.read_text()
}


class ZoneScheduling(LoadScopeScheduling):
    """Keeps a file, or the files that share a zone, in one process.

    Each process has its own zone for fault tests, which is healthy when a test starts.
    """

    def _split_scope(self, nodeid: str) -> str:
        path = Path(nodeid.partition("::")[0])
        if path.parent.name == "faults" and path.stem not in FAULTS_WITH_OWN_ZONE:
            return nodeid
        if path.parent.name != "e2e":
            return str(path)
        return "zones of their own" if path.stem in ZONES_OF_THEIR_OWN else str(path.parent)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.import_plugin("tests.network.plugin")


def pytest_collection_finish() -> None:
    """Simulations create millions of short-lived objects, and few of them are in cycles."""
    gc.freeze()
    gc.set_threshold(100_000)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> ZoneScheduling:
    """Distribute the tests over the processes."""
    return ZoneScheduling(config, log)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    call: pytest.CallInfo[None],
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the details and the resolution of an ``OnebatonError`` to the report."""
    report = yield
    error = call.excinfo.value if call.excinfo is not None else None
    if isinstance(error, OnebatonError):
        lines = [error.message, *error.details, error.resolution or ""]
        short = [s if len(s) <= MAX_LINE_LENGTH else f"{s[:MAX_LINE_LENGTH]} […]" for s in lines]
        report.sections.append(("Error details", "\n".join(short)))
    return report


@pytest.fixture(scope="session")
def aws_calls() -> Path:
    """The directory in which this process's tests record their AWS calls."""
    directory = RECORDED / os.environ.get("PYTEST_XDIST_WORKER", "one")
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    return directory
