"""Calls to AWS services, with a deadline per call and actionable errors.

boto3 finds credentials in the environment, a profile or the instance role. Messages show an error's
code but never its text, in which a service may echo the request.
"""

import re
import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar

import boto3
from botocore import exceptions as boto
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError

from onebaton.concurrency.parallel import within
from onebaton.concurrency.waiting import Pending
from onebaton.config.aws import AwsConfig
from onebaton.config.schema import S3Config, SecretsConfig
from onebaton.config.types import bucket_and_prefix
from onebaton.errors import ConfigError, DeadlineError, OnebatonError, UnavailableError

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_iam.client import IAMClient
    from mypy_boto3_s3.client import S3Client

C = TypeVar("C")
T = TypeVar("T")

_CODE = re.compile(r"[A-Za-z0-9_.:-]{1,80}")
#: Suffixes of the codes for missing resources, e.g. ``InvalidAMIID.NotFound``.
_MISSING = ("NotFound", "NoSuchEntity", "Malformed", ".Unavailable")
_NO_CREDENTIALS: tuple[type[Exception], ...] = (
    boto.NoCredentialsError,
    boto.PartialCredentialsError,
    boto.CredentialRetrievalError,
    boto.TokenRetrievalError,
    boto.ProfileNotFound,
    boto.ConfigNotFound,
    boto.ConfigParseError,
    boto.InvalidConfigError,
    boto.SSOError,
    boto.MetadataRetrievalError,
)
#: Fault names by boto3's exceptions; the first match counts.
_BY_LIBRARY: tuple[tuple[tuple[type[Exception], ...], str], ...] = (
    (_NO_CREDENTIALS, "no keys"),
    ((boto.NoRegionError, boto.InvalidRegionError, boto.UnknownRegionError), "no region"),
    ((boto.SSLError,), "certificate"),
    # An ordinary web server returns a page without the expected fields.
    ((ResponseParserError, KeyError), "foreign"),
)
#: Fault names by service error code.
_BY_CODE = {
    "AccessDenied": "denied",
    "AccessDeniedException": "denied",
    "AllAccessDisabled": "denied",
    "UnauthorizedOperation": "denied",
    "AuthFailure": "keys",
    "ExpiredToken": "keys",
    "ExpiredTokenException": "keys",
    "IncompleteSignature": "keys",
    "InvalidAccessKeyId": "keys",
    "InvalidClientTokenId": "keys",
    "InvalidSignatureException": "keys",
    "InvalidToken": "keys",
    "MissingAuthenticationToken": "keys",
    "RequestExpired": "keys",
    "SignatureDoesNotMatch": "keys",
    "UnrecognizedClientException": "keys",
    "RequestTimeTooSkewed": "clock",
    "RequestLimitExceeded": "busy",
    "SlowDown": "busy",
    "Throttling": "busy",
    "ThrottlingException": "busy",
    "DependencyViolation": "used",
    "InvalidNetworkInterface.InUse": "used",
    "InsufficientInstanceCapacity": "capacity",
    "InstanceLimitExceeded": "limit",
    "VcpuLimitExceeded": "limit",
    "AuthorizationHeaderMalformed": "elsewhere",
    "IllegalLocationConstraintException": "elsewhere",
    "PermanentRedirect": "elsewhere",
    "ConditionalRequestConflict": "contested",
    "OperationAborted": "contested",
    "InvalidEncryptionAlgorithmError": "lacking",
    "NotImplemented": "lacking",
    "NoSuchBucket": "no bucket",
    "DecryptionFailure": "encryption",
    "InvalidKeyId": "encryption",
    "ResourceNotFoundException": "missing",
    "InvalidParameterException": "unusable",
    "InvalidRequestException": "unusable",
    "ValidationException": "unusable",
}
#: Fault names by HTTP status, for unknown error codes.
_BY_STATUS = {
    301: "elsewhere",
    # From MinIO without conditional writes, if a write's condition fails.
    304: "lacking",
    401: "denied",
    403: "denied",
    409: "contested",
    429: "busy",
    501: "lacking",
    503: "busy",
}


@dataclass(frozen=True, slots=True)
class FaultMessage:
    """A fault's phrase after "cannot …: ", its remedy, and the error to raise."""

    what: str
    resolution: str
    error: type[OnebatonError] = UnavailableError


_THEN_RESUME = "then run the same command again to resume."


def _common_messages(section: str, *, denied: str) -> dict[str, FaultMessage]:
    """Messages for faults that all services share.

    :param section: the service's section of cluster.yaml.
    :param denied: the remedy for missing permissions.
    """
    return {
        "denied": FaultMessage("access is denied", denied),
        "keys": FaultMessage(
            "the credentials are invalid or expired",
            "Renew the credentials in the environment or the profile that AWS_PROFILE names.",
        ),
        "no keys": FaultMessage(
            "the credentials are missing or cannot be loaded",
            "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or AWS_PROFILE, or use an instance "
            "role.",
        ),
        "certificate": FaultMessage(
            "the service's certificate is not trusted",
            "Set AWS_CA_BUNDLE to the file of its certificate authority.",
        ),
        "clock": FaultMessage(
            "this machine's clock is wrong", "Set the clock, then run the same command again."
        ),
        "busy": FaultMessage("the service is overloaded", f"Wait a while, {_THEN_RESUME}"),
        "broken": FaultMessage("the service failed", f"Wait or check its status, {_THEN_RESUME}"),
        "unreached": FaultMessage(
            "the service cannot be reached",
            f"Check the service, the network, and {section}.endpoint_url and {section}.region in "
            f"cluster.yaml, {_THEN_RESUME}",
        ),
        "no region": FaultMessage(
            "the region is not known", f"Set {section}.region in cluster.yaml."
        ),
        "foreign": FaultMessage(
            "the response is not from an AWS API",
            f"Check {section}.endpoint_url in cluster.yaml.",
        ),
        "wrong": FaultMessage(
            "the service rejected the request",
            f"Check `{section}` in cluster.yaml; if it is correct, report a bug.",
        ),
    }


#: Messages for EC2 and IAM.
_PLATFORM_MESSAGES = {
    **_common_messages(
        "platform", denied="Grant the user or role the permissions listed in docs/aws.md."
    ),
    "missing": FaultMessage(
        "something that cluster.yaml names does not exist",
        "Correct the ids under `platform` in cluster.yaml, and its region.",
    ),
    "used": FaultMessage("it is still in use", f"Remove the dependent resources, {_THEN_RESUME}"),
    "capacity": FaultMessage(
        "there is no capacity for this instance type",
        f"Choose another platform.instance_type or other subnets, or wait a while, {_THEN_RESUME}",
    ),
    "limit": FaultMessage(
        "the account's limit is reached", f"Request a quota increase, {_THEN_RESUME}"
    ),
}
_S3_MESSAGES = {
    **_common_messages(
        "s3",
        denied="Grant the user or role s3:ListBucket on the bucket, and s3:GetObject, "
        "s3:PutObject and s3:DeleteObject under the prefix (and use of the key, with "
        "s3.encryption aws:kms). Seeds also need s3:ListBucketVersions and s3:DeleteObjectVersion.",
    ),
    "elsewhere": FaultMessage(
        "the bucket is in another region", "Correct s3.region in cluster.yaml."
    ),
    "no bucket": FaultMessage(
        "there is no such bucket",
        "Create the bucket, ideally versioned, or correct `state` (and s3.endpoint_url) in "
        "cluster.yaml.",
    ),
    "contested": FaultMessage(
        "concurrent writes to the object keep conflicting",
        "Check for other runs on this cluster, then run the same command again.",
    ),
    "lacking": FaultMessage(
        "the store lacks a required feature",
        "Use a store with conditional writes (AWS, current MinIO, Ceph). If it lacks server-side "
        "encryption, set s3.encryption: bucket in cluster.yaml.",
    ),
    "encryption": FaultMessage(
        "the encryption key cannot be used",
        "Correct s3.kms_key_id in cluster.yaml, or enable the key.",
    ),
}
#: Messages for SSM's Parameter Store and Secrets Manager.
_SECRET_MESSAGES = {
    **_common_messages(
        "secrets",
        denied="Grant the user or role ssm:GetParameter or secretsmanager:GetSecretValue on the "
        "secret, and kms:Decrypt if it uses a customer managed key.",
    ),
    "encryption": FaultMessage(
        "it cannot be decrypted",
        "Enable the key that it was encrypted with, or allow kms:Decrypt.",
    ),
    "missing": FaultMessage(
        "it does not exist",
        "Correct the name, or the region: secrets.region in cluster.yaml.",
        ConfigError,
    ),
    "unusable": FaultMessage(
        "it cannot be read in its present form",
        "Correct the name; a secret that is marked for deletion can be restored.",
        ConfigError,
    ),
}


def code_of(error: ClientError) -> str:
    code = error.response.get("Error", {}).get("Code", "")
    return code if _CODE.fullmatch(code) else "an unknown code"


def status_of(error: ClientError) -> int:
    return error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)


def retries_of(error: ClientError) -> int:
    """How often boto3 had retried the request before this response."""
    return error.response.get("ResponseMetadata", {}).get("RetryAttempts", 0)


def _fault(error: Exception) -> str:
    """Name the fault, which is a key of the messages above."""
    if not isinstance(error, ClientError):
        kinds = (name for kinds, name in _BY_LIBRARY if isinstance(error, kinds))
        return next(kinds, "unreached")
    code, status = code_of(error), status_of(error)
    if code in _BY_CODE:
        return _BY_CODE[code]
    if code.startswith("KMS."):
        return "encryption"
    if code.endswith(_MISSING):
        return "missing"
    return _BY_STATUS.get(status) or ("broken" if status >= 500 else "wrong")


def ignore_missing(work: Callable[[C], T]) -> Callable[[C], T | None]:
    """Make ``work`` return ``None`` if the resource does not exist."""

    def answer(client: C) -> T | None:
        try:
            return work(client)
        except ClientError as error:
            if _fault(error) != "missing":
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
    messages: Mapping[str, FaultMessage] = field(default_factory=_PLATFORM_MESSAGES.copy)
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
            raise self._explain(error, verb) from None

    def unless_missing(self, verb: str, work: Callable[[C], T]) -> T | None:
        """Like :meth:`call`, but return ``None`` if the resource does not exist."""
        return self.call(verb, ignore_missing(work))

    def _explain(self, error: Exception, verb: str) -> OnebatonError:
        fault = self.messages.get(_fault(error), self.messages["wrong"])
        detail = type(error).__name__
        if isinstance(error, ClientError):
            tries = retries_of(error) + 1
            times = f", after {tries} attempts" if tries > 1 else ""
            detail = f"it answered {code_of(error)} (HTTP status {status_of(error)}){times}"
        return fault.error(
            f"cannot {verb}: {fault.what}", details=[self.name, detail], resolution=fault.resolution
        )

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
        messages=_SECRET_MESSAGES,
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
            messages=_S3_MESSAGES,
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
