"""Keeps the state in an S3-compatible bucket, and downloads single objects.

``create`` and ``replace`` are conditional writes (``If-None-Match: *``, ``If-Match``). A store that
ignored them would let two runs hold the lock, and one that never matched a tag would keep a dead
run's lock for ever. So the store is tested before the first such write.
"""

import os
import secrets
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from botocore.exceptions import (
    ClientError,
    IncompleteReadError,
    ReadTimeoutError,
    ResponseStreamingError,
)

from onebaton.core.config.schema import S3Config
from onebaton.core.errors import RefusedError, UnavailableError, UsageError
from onebaton.core.state.aws_faults import code_of, retries_of, status_of
from onebaton.core.state.aws_session import USUAL, RetryPolicy, S3Service
from onebaton.core.state.store import is_key, require_key

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client
    from mypy_boto3_s3.type_defs import ListObjectsV2RequestTypeDef, PutObjectRequestTypeDef

#: The test object for conditional writes; no key starts with a dot.
PROOF = ".conditional-writes"
TEST_OBJECT_TEXT = (
    b"Whether this store heeds conditional writes is tried here; it may be removed.\n"
)
#: An entity tag that no object has.
NO_TAG = "0123456789abcdef" * 2
#: How ``If-Match`` may name a tag. Some releases of Ceph's gateway match it only without quotes.
TAG_FORMS = ('"{}"', "{}")
#: Another run's test of the store may change the test object's tag during ours.
MATCH_ATTEMPTS = 3
#: Name of the metadata that holds a random value for each write.
WRITER = "onebaton-write"
#: Pauses before retries: concurrent writes of a key get 409 (AWS documentation of PutObject).
CONFLICT_PAUSES_S = (0.05, 0.2, 0.5, 1.0, 2.0)
_OTHER_STORE = (
    "Use a store with conditional writes (AWS, current MinIO, Ceph or SeaweedFS), or a directory "
    "as `state`."
)


class S3Store:
    """Implements ``Store`` on ``s3://bucket/prefix``, with an object per key.

    Every method raises UnavailableError if the service fails. ``create`` and ``replace`` raise
    RefusedError if the store does not honour the conditions of writes.
    """

    def __init__(self, place: str, config: S3Config, *, retries: RetryPolicy = USUAL) -> None:
        self._service = S3Service(place, config, retries=retries)
        self._bucket = self._service.bucket
        self._prefix = self._service.prefix
        self._test_lock = threading.Lock()
        #: The form of a tag that the store matches; empty until it is tested.
        self._tag_form = ""

    def read(self, key: str) -> bytes | None:
        found = self._service.call("read", key, partial(self._get, self._name(key)))
        return None if found is None else found[0]

    def write(self, key: str, content: bytes) -> None:
        request = self._request(self._name(key), content)
        self._service.call("write", key, partial(_put, request))

    def create(self, key: str, content: bytes) -> bool:
        request = self._request(self._name(key), content)
        request["IfNoneMatch"] = "*"
        self._require_conditional_writes()
        return self._service.call("write", key, partial(_put, request))

    def replace(self, key: str, expected: bytes, content: bytes) -> bool:
        request = self._request(self._name(key), content)
        self._require_conditional_writes()
        found = self._service.call("read", key, partial(self._get, request["Key"]))
        if found is None or found[0] != expected:
            return False
        request["IfMatch"] = self._tag_form.format(found[1])
        return self._service.call("write", key, partial(_put, request))

    def delete(self, key: str) -> None:
        name = self._name(key)
        self._service.call("remove", key, lambda c: c.delete_object(Bucket=self._bucket, Key=name))

    def keys(self, prefix: str) -> Iterator[str]:
        found: list[str] = []
        request: ListObjectsV2RequestTypeDef = {
            "Bucket": self._bucket,
            "Prefix": self._prefix + prefix,
        }

        def read_page(client: "S3Client") -> str | None:
            page = client.list_objects_v2(**request)
            found.extend(o["Key"].removeprefix(self._prefix) for o in page.get("Contents", []))
            return page["NextContinuationToken"] if page["IsTruncated"] else None

        # Each page has its own deadline, because a long journal has many pages.
        tokens: set[str] = set()
        while (token := self._service.call("list", prefix, read_page)) is not None:
            if token in tokens:
                raise UnavailableError(
                    f"cannot list {self._service.place}/{prefix}: the store repeats a page",
                    resolution="Check the store, and any cache before it.",
                )
            tokens.add(token)
            request["ContinuationToken"] = token
        # A console's directory markers and the test object are no keys.
        yield from sorted(filter(is_key, found))

    def _name(self, key: str) -> str:
        return self._prefix + require_key(key)

    def _request(self, name: str, content: bytes) -> "PutObjectRequestTypeDef":
        request: PutObjectRequestTypeDef = {
            "Bucket": self._bucket,
            "Key": name,
            "Body": content,
            "Metadata": {WRITER: secrets.token_hex(16)},
        }
        config = self._service.config
        if config.encryption != "bucket":
            request["ServerSideEncryption"] = config.encryption
        if config.kms_key_id is not None:
            request["SSEKMSKeyId"] = config.kms_key_id
        return request

    def _get(self, name: str, client: "S3Client") -> tuple[bytes, str] | None:
        """Return an object's content and unquoted entity tag; ``None`` if it does not exist."""
        tries = self._service.retries.attempts
        while True:
            tries -= 1
            try:
                answer = client.get_object(Bucket=self._bucket, Key=name)
                return answer["Body"].read(), answer["ETag"].strip('"')
            except ClientError as error:
                if code_of(error) == "NoSuchKey":
                    return None
                raise
            except (ResponseStreamingError, IncompleteReadError, ReadTimeoutError):
                # boto3 does not retry if the connection breaks during the body.
                if not tries:
                    raise

    def _require_conditional_writes(self) -> None:
        """Test once that the store honours conditional writes. The test object stays."""
        with self._test_lock:
            if self._tag_form:
                return
            wrote_over = self._service.call("write", PROOF, self._creates_twice)
            form = self._service.call("write", PROOF, self._find_tag_form)
            if form is None:
                raise RefusedError(
                    f"the store of {self._service.place} rejects conditional writes that match",
                    details=["If-Match fails for an object's own tag, with and without quotes"],
                    resolution=f"The lock of a dead run could not be taken over. {_OTHER_STORE}",
                )
            mismatched = partial(self._write_test_object, "IfMatch", form.format(NO_TAG))
            found = {
                "If-None-Match": wrote_over,
                "If-Match": self._service.call("write", PROOF, mismatched),
            }
            if ignored := [header for header, is_ignored in found.items() if is_ignored]:
                raise RefusedError(
                    f"the store of {self._service.place} ignores conditional writes",
                    details=[f"it overwrote an object despite {' and '.join(ignored)}"],
                    resolution=f"Two runs could hold the lock at the same time. {_OTHER_STORE}",
                )
            self._tag_form = form

    def _creates_twice(self, client: "S3Client") -> bool:
        # If the object does not exist yet, the first write succeeds legitimately.
        return all(self._write_test_object("IfNoneMatch", "*", client) for _ in range(2))

    def _find_tag_form(self, client: "S3Client") -> str | None:
        for form in TAG_FORMS * MATCH_ATTEMPTS:
            found = self._get(self._prefix + PROOF, client)
            if found and self._write_test_object("IfMatch", form.format(found[1]), client):
                return form
        return None

    def _write_test_object(
        self, header: Literal["IfNoneMatch", "IfMatch"], tag: str, client: "S3Client"
    ) -> bool:
        request = self._request(self._prefix + PROOF, TEST_OBJECT_TEXT)
        request[header] = tag
        return _put(request, client)


def _put(request: "PutObjectRequestTypeDef", client: "S3Client") -> bool:
    """Write an object; ``False`` if the request's condition fails."""
    for pause_s in (*CONFLICT_PAUSES_S, None):
        try:
            return bool(client.put_object(**request)["ETag"])
        except ClientError as error:
            if status_of(error) == 412:
                # An earlier attempt may have succeeded and lost its response.
                return bool(retries_of(error)) and _is_ours(request, client)
            if code_of(error) == "NoSuchKey":
                return False
            if status_of(error) != 409 or pause_s is None:
                raise
            time.sleep(pause_s)
    raise AssertionError("the last pause is none")


def _is_ours(request: "PutObjectRequestTypeDef", client: "S3Client") -> bool:
    head = client.head_object(Bucket=request["Bucket"], Key=request["Key"])
    return head["Metadata"].get(WRITER) == request["Metadata"][WRITER]


CHUNK_BYTES = 1 << 20


def fetch(place: str, config: S3Config, into: Path, *, timeout_s: float) -> None:
    """Download ``s3://BUCKET/KEY`` to a private file; UsageError if it is malformed or missing."""
    parent, _, key = place.rpartition("/")
    try:
        # The usual deadline is meant for the small objects of the state.
        slow_config = config.model_copy(update={"timeout_s": timeout_s})
        service = S3Service(parent, slow_config)
    except ValueError as error:
        raise UsageError(f"{place}: {error}", resolution="Name s3://BUCKET/KEY.") from None
    name = f"{service.prefix}{key}"
    found = service.call("fetch", key, partial(_download, service.bucket, name, into))
    if not found:
        raise UsageError(f"there is no {place}", resolution="Name another object.")


def _download(bucket: str, name: str, into: Path, client: "S3Client") -> bool:
    try:
        body = client.get_object(Bucket=bucket, Key=name)["Body"]
    except client.exceptions.NoSuchKey:
        return False
    handle = os.open(into, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(handle, "wb") as file:
        file.writelines(body.iter_chunks(CHUNK_BYTES))
    return True
