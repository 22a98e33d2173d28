"""Keeps the state in a bucket of an S3-compatible object store, and downloads single objects.

``create`` and ``replace`` are conditional writes (``If-None-Match: *``, ``If-Match``). If a store
ignored these headers, two runs could hold the lock, so the store is tested before the first such
write.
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

from onebaton.config.schema import S3Config
from onebaton.errors import RefusedError, UsageError
from onebaton.state.aws_session import USUAL, RetryPolicy, S3Service, code_of, retries_of, status_of
from onebaton.state.store import split_key

if TYPE_CHECKING:
    from mypy_boto3_s3.client import S3Client
    from mypy_boto3_s3.type_defs import ListObjectsV2RequestTypeDef, PutObjectRequestTypeDef

#: The object that conditional writes are tested with; no key starts with a dot.
PROOF = ".conditional-writes"
PROOF_TEXT = b"Whether this store heeds conditional writes is tried here; it may be removed.\n"
#: An entity tag that no object has.
NO_TAG = '"no such object"'
#: Name of the metadata that holds a random value for each write.
WRITER = "onebaton-write"
#: Pauses in seconds before a write is repeated. The service answers 409 if two writes of a key
#: happen at the same time (AWS documentation of PutObject).
CONFLICT_PAUSES_S = (0.05, 0.2, 0.5, 1.0, 2.0)


class S3Store:
    """Implements :class:`~onebaton.ports.Store` on ``s3://bucket/prefix``, with an object per key.

    Every method raises UnavailableError if the service fails. ``create`` and ``replace`` raise
    RefusedError if the store ignores the conditions of writes.
    """

    def __init__(self, place: str, config: S3Config, *, patience: RetryPolicy = USUAL) -> None:
        self._service = S3Service(place, config, patience=patience)
        self._bucket = self._service.bucket
        self._prefix = self._service.prefix
        self._proving = threading.Lock()
        self._proven = False

    def read(self, key: str) -> bytes | None:
        found = self._service.call("read", key, partial(self._get, self._name(key)))
        return None if found is None else found[0]

    def write(self, key: str, content: bytes) -> None:
        request = self._request(self._name(key), content)
        self._service.call("write", key, partial(_put, request))

    def create(self, key: str, content: bytes) -> bool:
        request = self._request(self._name(key), content)
        request["IfNoneMatch"] = "*"
        self._prove()
        return self._service.call("write", key, partial(_put, request))

    def replace(self, key: str, expected: bytes, content: bytes) -> bool:
        request = self._request(self._name(key), content)
        self._prove()
        found = self._service.call("read", key, partial(self._get, request["Key"]))
        if found is None or found[0] != expected:
            return False
        request["IfMatch"] = found[1]
        return self._service.call("write", key, partial(_put, request))

    def delete(self, key: str) -> None:
        name = self._name(key)
        self._service.call("remove", key, lambda c: c.delete_object(Bucket=self._bucket, Key=name))

    def keys(self, prefix: str) -> Iterator[str]:
        found: list[str] = []
        token: str | None = None
        while True:
            # Each page has its own deadline, because a long journal has many pages.
            names, token = self._service.call("list", prefix, partial(self._page, prefix, token))
            found += [name.removeprefix(self._prefix) for name in names]
            if token is None:
                break
        yield from sorted(key for key in found if _is_key(key))

    def _name(self, key: str) -> str:
        return self._prefix + "/".join(split_key(key))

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
        """Return an object's content and entity tag; ``None`` if there is no such object."""
        tries = self._service.patience.attempts
        while True:
            tries -= 1
            try:
                answer = client.get_object(Bucket=self._bucket, Key=name)
                return answer["Body"].read(), answer["ETag"]
            except ClientError as error:
                if code_of(error) == "NoSuchKey":
                    return None
                raise
            except (ResponseStreamingError, IncompleteReadError, ReadTimeoutError):
                # boto3 does not try again if the connection breaks while the content is read.
                if not tries:
                    raise

    def _page(
        self, prefix: str, token: str | None, client: "S3Client"
    ) -> tuple[list[str], str | None]:
        """Return the names on one page, and the token to ask for the next page."""
        request: ListObjectsV2RequestTypeDef = {
            "Bucket": self._bucket,
            "Prefix": self._prefix + prefix,
        }
        if token is not None:
            request["ContinuationToken"] = token
        answer = client.list_objects_v2(**request)
        names = [entry["Key"] for entry in answer.get("Contents", [])]
        return names, answer["NextContinuationToken"] if answer["IsTruncated"] else None

    def _prove(self) -> None:
        """Test once that the store heeds the conditions of writes.

        The test's object is not removed. So later tests write nothing, which matters in a versioned
        bucket, where every write is kept.
        """
        with self._proving:
            if self._proven:
                return
            ignored = self._service.call("write", PROOF, self._ignored)
            if ignored:
                raise RefusedError(
                    f"the store of {self._service.place} does not heed conditional writes",
                    details=[f"it wrote over an object in spite of {' and '.join(ignored)}"],
                    resolution="Two runs could hold the lock at the same time. Take a store that "
                    "has conditional writes (AWS, current MinIO and Ceph do), or a folder as "
                    "`state`.",
                )
            self._proven = True

    def _ignored(self, client: "S3Client") -> tuple[str, ...]:
        """Return the headers that the store ignored: it wrote although a condition was not met."""

        def written(header: Literal["IfNoneMatch", "IfMatch"], tag: str) -> bool:
            request = self._request(self._prefix + PROOF, PROOF_TEXT)
            request[header] = tag
            return _put(request, client)

        # If the object does not exist yet, the first write is right to succeed.
        wrote_over = written("IfNoneMatch", "*") and written("IfNoneMatch", "*")
        found = {"If-None-Match": wrote_over, "If-Match": written("IfMatch", NO_TAG)}
        return tuple(header for header, ignored in found.items() if ignored)


def _put(request: "PutObjectRequestTypeDef", client: "S3Client") -> bool:
    """Write an object; returns ``False`` if the request has a condition that is not met."""
    for pause_s in (*CONFLICT_PAUSES_S, None):
        try:
            return bool(client.put_object(**request)["ETag"])
        except ClientError as error:
            if status_of(error) == 412:
                # An earlier try may have written the object, but its answer was lost.
                return bool(retries_of(error)) and _is_ours(request, client)
            if code_of(error) == "NoSuchKey":
                return False
            if status_of(error) != 409 or pause_s is None:
                raise
            time.sleep(pause_s)
    raise AssertionError("the last pause is none")


def _is_ours(request: "PutObjectRequestTypeDef", client: "S3Client") -> bool:
    """Whether the object was written by this request."""
    there = client.head_object(Bucket=request["Bucket"], Key=request["Key"])
    return there["Metadata"].get(WRITER) == request["Metadata"][WRITER]


def _is_key(name: str) -> bool:
    """Whether a name is a key, and not a folder made in a console or the test's object."""
    try:
        split_key(name)
    except ValueError:
        return False
    return True


CHUNK_BYTES = 1 << 20


def fetch(place: str, config: S3Config, into: Path, *, timeout_s: float) -> None:
    """Download an object to a file that only this user can read.

    :param place: ``s3://BUCKET/KEY``.
    :raises UsageError: if ``place`` is malformed, or there is no such object.
    :raises UnavailableError: if the store fails or does not answer in time.
    """
    folder, _, key = place.rpartition("/")
    try:
        # The usual deadline is meant for the small objects of the state.
        patient = config.model_copy(update={"timeout_s": timeout_s})
        service = S3Service(folder, patient)
    except ValueError as error:
        raise UsageError(f"{place}: {error}", resolution="Name s3://BUCKET/KEY.") from None
    name = f"{service.prefix}{key}"
    found = service.call("fetch", key, partial(_bring, service.bucket, name, into))
    if not found:
        raise UsageError(f"there is no {place}", resolution="Name another object.")


def _bring(bucket: str, name: str, into: Path, client: "S3Client") -> bool:
    """Download an object to a file; returns ``False`` if there is no such object."""
    try:
        body = client.get_object(Bucket=bucket, Key=name)["Body"]
    except client.exceptions.NoSuchKey:
        return False
    handle = os.open(into, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(handle, "wb") as file:
        for chunk in body.iter_chunks(CHUNK_BYTES):
            file.write(chunk)
    return True
