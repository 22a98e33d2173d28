"""Fails the test during which the guard blocked a connection."""

from collections.abc import Generator

import pytest
from tests import NETWORK


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    NETWORK.enter(item.nodeid.replace("/", "."))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if attempts := NETWORK.take_report():
        if report.failed:
            report.sections.append(("Network guard", attempts))
        else:
            report.outcome, report.longrepr = "failed", attempts
            vars(report).pop("wasxfail", None)
    return report
