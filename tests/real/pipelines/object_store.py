"""A real S3 server on loopback: SeaweedFS."""

import contextlib
import json
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import BotoCoreError, ClientError
from tests.e2e.running import wait_until

BUCKET, PREFIX = "zones", "acceptance"
#: The first of four. Each service also listens 10,000 higher.
PORT = 19330
URL = f"http://127.0.0.1:{PORT + 3}"


@dataclass(frozen=True)
class ObjectStore:
    client: object

    @property
    def settings(self) -> dict:
        """For ``cluster.yaml``."""
        s3 = {"endpoint_url": URL, "encryption": "bucket"}
        return {"state": f"s3://{BUCKET}/{PREFIX}", "s3": s3}

    def list_keys(self) -> list[str]:
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
        keys = (one["Key"] for page in pages for one in page.get("Contents", ()))
        return [key.removeprefix(f"{PREFIX}/") for key in keys]

    def upload(self, state: Path, parts: tuple[str, ...]) -> None:
        for file in (file for part in parts for file in state.glob(f"{part}/**/*")):
            if file.is_file():
                self.client.upload_file(file, BUCKET, f"{PREFIX}/{file.relative_to(state)}")

    def download(self, state: Path, parts: tuple[str, ...]) -> None:
        for key in (key for key in self.list_keys() if key.partition("/")[0] in parts):
            (state / key).parent.mkdir(parents=True, exist_ok=True)
            self.client.download_file(BUCKET, f"{PREFIX}/{key}", state / key)


@contextlib.contextmanager
def serving_objects(directory: Path) -> Iterator[ObjectStore]:
    """During the block, the environment has its credentials."""
    if shutil.which("weed") is None:
        pytest.fail("SeaweedFS is not on PATH: run `scripts/setup.sh seaweedfs`")
    key, secret = "acceptance", secrets.token_hex(16)
    login = {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}]}
    identities = [login | {"actions": ["Admin", "Read", "Write", "List"]}]
    (directory / "s3.json").write_text(json.dumps({"identities": identities}))
    argv = [
        *("weed", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer", "-s3"),
        *("-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=40"),
        *(f"-master.port={PORT}", f"-volume.port={PORT + 1}", f"-filer.port={PORT + 2}"),
        *(f"-s3.port={PORT + 3}", "-s3.port.iceberg=0", "-s3.config=s3.json"),
    ]
    with pytest.MonkeyPatch.context() as patch, (directory / "log").open("w") as log:
        patch.setenv("AWS_ACCESS_KEY_ID", key)
        patch.setenv("AWS_SECRET_ACCESS_KEY", secret)
        patch.setenv("AWS_DEFAULT_REGION", "us-east-1")
        server = subprocess.Popen(argv, cwd=directory, stdout=log, stderr=log)
        try:
            client = boto3.Session().client("s3", endpoint_url=URL)
            wait_until("the S3 server", lambda: _create_bucket(client), timeout_s=120)
            yield ObjectStore(client)
        finally:
            server.kill()
            server.wait(30)


def _create_bucket(client) -> bool:
    with contextlib.suppress(BotoCoreError, ClientError):
        return bool(client.create_bucket(Bucket=BUCKET))
    return False
