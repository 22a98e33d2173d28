"""The zones that the recorded answers are compared with.

Without anything set these are stand-in zones on loopback. ``ONEBATON_CONTRACT_ENDPOINTS``
(comma separated) and ``ONEBATON_CONTRACT_AUTH_FILE`` (``user:password``) name another
zone instead, a real one for example; the tests add a server to it and delete it again.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.standin.harness import SECRET, HarnessError, MariaDB, mariadb, zone

ENDPOINTS = "ONEBATON_CONTRACT_ENDPOINTS"
AUTH_FILE = "ONEBATON_CONTRACT_AUTH_FILE"


@pytest.fixture(scope="session")
def private_mariadb() -> Iterator[MariaDB]:
    """A MariaDB of the tests' own; without the program the tests fail."""
    try:
        with mariadb() as database:
            yield database
    except HarnessError as error:
        pytest.fail(str(error), pytrace=False)


@pytest.fixture(scope="session")
def endpoints_of_610(request: pytest.FixtureRequest) -> Iterator[tuple[list[str], str]]:
    """Endpoints and secret of a zone of three 6.10.0 servers, or of the one named."""
    yield from _endpoints(request, 3, "6.10.0")


@pytest.fixture(scope="module", params=["7.0.2", "7.4.0"])
def endpoints_of_7(request: pytest.FixtureRequest) -> Iterator[tuple[str, list[str], str]]:
    """A release, and endpoint and secret of a zone of one server of it, or of the zone named."""
    for endpoints, secret in _endpoints(request, 1, request.param):
        yield request.param, endpoints, secret


def _endpoints(
    request: pytest.FixtureRequest, size: int, release: str
) -> Iterator[tuple[list[str], str]]:
    named = os.environ.get(ENDPOINTS)
    if named:
        secret = Path(os.environ[AUTH_FILE]).read_text(encoding="utf-8").strip()
        yield [one.strip() for one in named.split(",")], secret
        return
    database: MariaDB = request.getfixturevalue("private_mariadb")
    with zone(database, size=size, release=release) as started:
        yield [server.endpoint for server in started.servers], SECRET
