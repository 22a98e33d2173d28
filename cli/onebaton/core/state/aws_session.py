"""Calls to AWS services, with a deadline per call and actionable errors.

boto3 finds credentials in the environment, a profile or the instance role.
"""

import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar

import boto3
import botocore.httpsession
import truststore
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError

from onebaton.core.concurrency.parallel import within
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.schema import S3Config, SecretsConfig
from onebaton.core.config.types import bucket_and_prefix
from onebaton.core.errors import DeadlineError, OnebatonError, UnavailableError
from onebaton.core.state.aws_faults import (
    PLATFORM_MESSAGES,
    S3_MESSAGES,
    SECRET_MESSAGES,
    FaultMessage,
    code_of,
    explain,
    is_still_expired,
    name_fault,
)

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_iam.client import IAMClient
    from mypy_boto3_s3.client import S3Client

C = TypeVar("C")
T = TypeVar("T")

# boto3 has no setting for its TLS context. This adds the system's certificate authorities to its
# own and to those of AWS_CA_BUNDLE, also for the clients with which it fetches credentials.
botocore.httpsession.SSLContext = truststore.SSLContext  # type: ignore[attr-defined] # not in its stubs


def ignore_missing(work: Callable[[C], T]) -> Callable[[C], T | None]:
    """Make ``work`` return ``None`` if the resource does not exist."""

    def answer(client: C) -> T | None:
        try:
            return work(client)
        except ClientError as error:
            if name_fault(error) != "missing":
                raise
            return None

    return answer


def catch_codes(work: Callable[[C], T], codes: Collection[str]) -> Callable[[C], T | Pending]:
    def answer(client: C) -> T | Pending:
        try:
            return work(client)
        except ClientError as error:
            if code_of(error) not in codes:
                raise
            return Pending(f"it answered {code_of(error)}")

    return answer


@dataclass(eq=False)
class Service(Generic[C]):
    """One AWS service.

    :param make: creates the client, within the first call's deadline: boto3 may fetch credentials
        over the network.
    :param timeout_s: for one call with all its retries.
    :param messages: by fault name; "wrong" is the fallback.
    """

    name: str
    make: Callable[[], C]
    timeout_s: float
    messages: Mapping[str, FaultMessage] = field(default_factory=PLATFORM_MESSAGES.copy)
    timeout_error: type[OnebatonError] = UnavailableError

    def __post_init__(self) -> None:
        self._client_lock = threading.Lock()
        self._cached_client: C | None = None
        self._deadline = threading.local()

    def call(self, verb: str, work: Callable[[C], T]) -> T:
        """Call ``work`` with the client, within the deadline; errors read "cannot ``verb``: …"."""
        at = time.monotonic() + self.timeout_s

        def bounded() -> T:
            self._deadline.at = at
            return work(self._client())

        try:
            return within(self.timeout_s, bounded, name=self.name)
        except TimeoutError:
            raise self.timeout_error(
                f"cannot {verb}: timed out after {self.timeout_s:g} s",
                details=[self.name],
                resolution=self.messages["unreached"].resolution,
            ) from None
        except (ClientError, BotoCoreError, ResponseParserError, KeyError) as error:
            raise explain(error, verb, self.name, self.messages) from None
        except RuntimeError as error:
            if not is_still_expired(error):
                raise
            raise explain(error, verb, self.name, self.messages) from None

    def unless_missing(self, verb: str, work: Callable[[C], T]) -> T | None:
        """Like :meth:`call`, but return ``None`` if the resource does not exist."""
        return self.call(verb, ignore_missing(work))

    def _client(self) -> C:
        with self._client_lock:
            if self._cached_client is None:
                self._cached_client = self.make()
                # Each client of boto3 has its own hooks, which its types do not declare.
                self._cached_client.meta.events.register("before-send", self._require_time_left)  # type: ignore[attr-defined] # see above
            return self._cached_client

    def _require_time_left(self, **_: object) -> None:
        """Stop boto3 from retrying after the call's deadline."""
        if time.monotonic() >= self._deadline.at:
            raise TimeoutError


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """boto3's timeouts, and its total attempts if a service is busy, fails (5xx) or is silent."""

    connect_s: float = 3.0
    read_s: float = 5.0
    attempts: int = 5


USUAL = RetryPolicy()
SLOW = RetryPolicy(read_s=15.0)


def _config(timeout_s: float, policy: RetryPolicy) -> Config:
    return Config(
        connect_timeout=min(policy.connect_s, timeout_s),
        read_timeout=min(policy.read_s, timeout_s),
        retries={"mode": "standard", "total_max_attempts": policy.attempts},
    )


def ec2(settings: AwsConfig) -> Service["EC2Client"]:
    return _service("ec2", settings, settings.timeouts.call_s, SLOW)


def iam(settings: AwsConfig) -> Service["IAMClient"]:
    return _service("iam", settings, settings.timeouts.call_s, SLOW)


def secret_service(kind: Literal["ssm", "secretsmanager"], settings: SecretsConfig) -> Service[Any]:
    return _service(
        kind,
        settings,
        settings.timeout_s,
        USUAL,
        messages=SECRET_MESSAGES,
        timeout_error=DeadlineError,
    )


def _service(
    kind: str,
    settings: AwsConfig | SecretsConfig,
    timeout_s: float,
    policy: RetryPolicy,
    **more: Any,  # noqa: ANN401 - of Service
) -> Service[Any]:
    region, endpoint_url = settings.region, settings.endpoint_url
    config = _config(timeout_s, policy)
    return Service(
        f"{kind} at {endpoint_url or 'AWS'}, region {region or 'of the AWS settings'}",
        lambda: boto3.session.Session().client(  # type: ignore[call-overload] # the overloads want a literal name of a service
            kind, region_name=region, endpoint_url=endpoint_url, config=config
        ),
        timeout_s=timeout_s,
        **more,
    )


class S3Service:
    """S3 or a compatible store, for the objects under ``s3://bucket/prefix``."""

    def __init__(self, place: str, config: S3Config, *, retries: RetryPolicy = USUAL) -> None:
        self.place = place
        self.bucket, prefix = bucket_and_prefix(place)
        self.prefix = f"{prefix}/" if prefix else ""
        self.config = config
        self.retries = retries
        self._service = Service(
            f"bucket {self.bucket} at {config.endpoint_url or 'AWS'}",
            self._make,
            timeout_s=config.timeout_s,
            messages=S3_MESSAGES,
        )

    def call(self, verb: str, key: str, work: "Callable[[S3Client], T]") -> T:
        """Like :meth:`Service.call`; ``key`` names the object in messages."""
        return self._service.call(f"{verb} {self.place}/{key}", work)

    def _make(self) -> "S3Client":
        config = self.config
        # Stores other than AWS rarely have a DNS name for each bucket, and certificates do not
        # cover bucket names with dots. With an explicit style, links use the bucket's region.
        by_path = config.endpoint_url is not None or "." in self.bucket
        style: Literal["path", "virtual"] = "path" if by_path else "virtual"
        more = Config(
            s3={"addressing_style": style},
            # Older S3-compatible stores refuse boto3's checksums. Without them the signature
            # covers the content.
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
            # boto3 signs links with an older version by default.
            signature_version="s3v4",
        )
        return boto3.session.Session().client(
            "s3",
            endpoint_url=config.endpoint_url,
            region_name=config.region,
            config=_config(config.timeout_s, self.retries).merge(more),
        )
