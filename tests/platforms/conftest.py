"""The mock of S3 that the tests of the platforms and of the state share."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.contract import objectstore, terraform_provider
from tests.contract.objectstore import ObjectStore


def pytest_report_header() -> str:
    """Which AWS provider the tests of Terraform run with."""
    return f"terraform's AWS provider: {terraform_provider.aws_provider().words}"


@pytest.fixture(scope="session")
def object_service(aws_calls: Path) -> Iterator[ObjectStore]:
    """An S3-compatible service on loopback."""
    with objectstore.serving(aws_calls / "state") as service:
        yield service


@pytest.fixture
def objects(
    object_service: ObjectStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[ObjectStore]:
    """The service in fair weather, with an empty bucket, and keys for it."""
    objectstore.give_keys(monkeypatch, tmp_path)
    object_service.clear()
    yield object_service
    object_service.faults = iter(())
