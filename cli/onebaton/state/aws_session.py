"""Calls to AWS's services, with a deadline for each call and errors that say what to do.

boto3 finds the access keys by itself: in the environment, a profile or the machine's role. Messages
show an error's code and never its text, because a service may repeat there what it was sent.
"""

import re
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar

import boto3
from botocore import exceptions as boto
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.parsers import ResponseParserError

from onebaton.config.schema import AwsConfig, S3Config, SecretsConfig
from onebaton.config.types import bucket_and_prefix
from onebaton.errors import ConfigError, DeadlineError, OnebatonError, UnavailableError
from onebaton.parallel import within

if TYPE_CHECKING:
    from mypy_boto3_ec2.client import EC2Client
    from mypy_boto3_iam.client import IAMClient
    from mypy_boto3_s3.client import S3Client

C = TypeVar("C")
T = TypeVar("T")

_CODE = re.compile(r"[A-Za-z0-9_.:-]{1,80}")
#: Codes such as ``InvalidAMIID.NotFound`` end with these if something does not exist.
_MISSING = ("NotFound", "NoSuchEntity", "Malformed", ".Unavailable")
#: Errors of boto3 if it finds no keys.
_NO_KEYS: tuple[type[Exception], ...] = (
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
#: Names of faults by boto3's own errors; the first that matches counts.
_BY_LIBRARY: tuple[tuple[tuple[type[Exception], ...], str], ...] = (
    (_NO_KEYS, "no keys"),
    ((boto.NoRegionError, boto.InvalidRegionError, boto.UnknownRegionError), "no region"),
    ((boto.SSLError,), "certificate"),
    # If the address is that of some web server, its answer is a page without the expected fields.
    ((ResponseParserError, KeyError), "foreign"),
)
#: Names of faults by the error codes of services.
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
#: Names of faults by HTTP status, for unknown error codes.
_BY_STATUS = {
    301: "elsewhere",
    # MinIO without conditional writes answers this if the condition of a write is not met.
    304: "lacking",
    401: "denied",
    403: "denied",
    409: "contested",
    429: "busy",
    501: "lacking",
    503: "busy",
}


@dataclass(frozen=True, slots=True)
class Words:
    """What is wrong, in words that follow "cannot …: ", what to do, and the error to raise."""

    what: str
    way_out: str
    error: type[OnebatonError] = UnavailableError


_AGAIN = "then run the same command again: it goes on with what is left."


def _words(section: str, *, denied: str) -> dict[str, Words]:
    """Write the messages for faults that all services have, by the faults' names.

    :param section: the section of cluster.yaml with the settings of the service.
    :param denied: what to do if rights are missing.
    """
    return {
        "denied": Words("access is denied", denied),
        "keys": Words(
            "the service does not know the keys, or no longer",
            "Renew the keys in the environment or the profile that AWS_PROFILE names.",
        ),
        "no keys": Words(
            "there are no keys for it, or they cannot be loaded",
            "Give keys the way AWS programs take them: AWS_ACCESS_KEY_ID and "
            "AWS_SECRET_ACCESS_KEY, a profile (AWS_PROFILE), or the machine's role.",
        ),
        "certificate": Words(
            "the service's certificate is not trusted",
            "Name the file of its authority in the environment variable AWS_CA_BUNDLE.",
        ),
        "clock": Words(
            "this machine's clock is wrong", "Set the clock, then run the same command again."
        ),
        "busy": Words("the service is overloaded", f"Wait a while, {_AGAIN}"),
        "broken": Words("the service failed", f"Wait a while, or see how it is doing, {_AGAIN}"),
        "unreached": Words(
            "the service cannot be reached",
            f"See that it is up, that the network lets you there, and that {section}.endpoint_url "
            f"and {section}.region in cluster.yaml are right; {_AGAIN}",
        ),
        "no region": Words(
            "the region is not known", f"Name the region: {section}.region in cluster.yaml."
        ),
        "foreign": Words(
            "the answer is none that AWS gives",
            f"See that {section}.endpoint_url in cluster.yaml names a service with AWS's API.",
        ),
        "wrong": Words(
            "the service does not take the request",
            f"See that `{section}` in cluster.yaml is right; if it is, this is a bug.",
        ),
    }


#: Messages for EC2 and IAM.
_PLATFORM_WORDS = {
    **_words(
        "platform",
        denied="Give the user or role of these keys the rights that docs/aws.md lists.",
    ),
    "missing": Words(
        "something that cluster.yaml names does not exist",
        "Correct the ids under `platform` in cluster.yaml, and its region.",
    ),
    "used": Words("something still uses it", f"See what does, and take it away, {_AGAIN}"),
    "capacity": Words(
        "there is no machine of this type left",
        f"Take another platform.instance_type or other subnets, or wait a while, {_AGAIN}",
    ),
    "limit": Words("the account's limit is reached", f"Have the account's limit raised, {_AGAIN}"),
}
_S3_WORDS = {
    **_words(
        "s3",
        denied="Allow the user or role of these keys s3:ListBucket on the bucket, and "
        "s3:GetObject, s3:PutObject and s3:DeleteObject on what is under the prefix (and the use "
        "of the key, with s3.encryption aws:kms). Seeds take s3:ListBucketVersions and "
        "s3:DeleteObjectVersion too.",
    ),
    "elsewhere": Words(
        "the bucket is in another region", "Name the bucket's region: s3.region in cluster.yaml."
    ),
    "no bucket": Words(
        "there is no such bucket",
        "Create the bucket, best with versions, or correct `state` (and s3.endpoint_url) in "
        "cluster.yaml.",
    ),
    "contested": Words(
        "others write the same object all the time",
        "See who else works on this cluster, then run the same command again.",
    ),
    "lacking": Words(
        "the store lacks something that was asked for",
        "It needs conditional writes (AWS, current MinIO and Ceph have them). If it has no "
        "server-side encryption: s3.encryption: bucket in cluster.yaml.",
    ),
    "encryption": Words(
        "the encryption key cannot be used",
        "Correct s3.kms_key_id in cluster.yaml, or enable the key.",
    ),
}
#: Messages for SSM's Parameter Store and Secrets Manager.
_SECRET_WORDS = {
    **_words(
        "secrets",
        denied="Allow the user or role of these keys ssm:GetParameter or "
        "secretsmanager:GetSecretValue on it, and kms:Decrypt on a key of your own that it is "
        "encrypted with.",
    ),
    "encryption": Words(
        "it cannot be decrypted",
        "Enable the key that it was encrypted with, or allow kms:Decrypt.",
    ),
    "missing": Words(
        "it is not there",
        "Correct the name, or the region: secrets.region in cluster.yaml.",
        ConfigError,
    ),
    "unusable": Words(
        "it cannot be read in its present form",
        "Correct the name; a secret that is marked for deletion can be restored.",
        ConfigError,
    ),
}


def code_of(error: ClientError) -> str:
    """Return the service's error code."""
    code = error.response.get("Error", {}).get("Code", "")
    return code if _CODE.fullmatch(code) else "an unknown code"


def status_of(error: ClientError) -> int:
    return error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)


def retries_of(error: ClientError) -> int:
    """Return how often boto3 had repeated the request before this answer."""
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


class Service(Generic[C]):
    """One service of AWS.

    :param name: the service and its place, for messages.
    :param make: makes the client. It is called within the first call's deadline, because boto3 may
        look for keys over the network.
    :param timeout_s: for one call with all its retries.
    :param words: messages by the names of faults; for other faults that of "wrong" is used.
    :param late: the error to raise if a call does not end in time.
    """

    def __init__(
        self,
        name: str,
        make: Callable[[], C],
        *,
        timeout_s: float,
        words: Mapping[str, Words] = _PLATFORM_WORDS,
        late: type[OnebatonError] = UnavailableError,
    ) -> None:
        self.name = name
        self._make = make
        self._timeout_s = timeout_s
        self._words = words
        self._late = late
        self._making = threading.Lock()
        self._made: C | None = None
        self._deadline = threading.local()

    def call(self, verb: str, work: Callable[[C], T]) -> T:
        """Call ``work`` with the client, and return its result within the deadline.

        :param verb: what is tried, in words that follow "cannot".
        :raises OnebatonError: if it fails: an UnavailableError, unless the words name another.
        """
        at = time.monotonic() + self._timeout_s

        def bounded() -> T:
            self._deadline.at = at
            return work(self._client())

        try:
            return within(self._timeout_s, bounded, name=self.name)
        except TimeoutError:
            raise self._late(
                f"cannot {verb}: no whole answer within {self._timeout_s:g} s",
                details=[self.name],
                resolution=self._words["unreached"].way_out,
            ) from None
        except (ClientError, BotoCoreError, ResponseParserError, KeyError) as error:
            raise self._explain(error, verb) from None

    def unless_missing(self, verb: str, work: Callable[[C], T]) -> T | None:
        """Do the same, but return ``None`` if the service says that something does not exist."""

        def answer(client: C) -> T | None:
            try:
                return work(client)
            except ClientError as error:
                if _fault(error) != "missing":
                    raise
                return None

        return self.call(verb, answer)

    def _explain(self, error: Exception, verb: str) -> OnebatonError:
        words = self._words.get(_fault(error), self._words["wrong"])
        said = type(error).__name__
        if isinstance(error, ClientError):
            tries = retries_of(error) + 1
            times = f", after {tries} tries" if tries > 1 else ""
            said = f"it answered {code_of(error)} (HTTP status {status_of(error)}){times}"
        return words.error(
            f"cannot {verb}: {words.what}", details=[self.name, said], resolution=words.way_out
        )

    def _client(self) -> C:
        with self._making:
            if self._made is None:
                self._made = self._make()
                # Each client of boto3 has its own hooks, which its types do not declare.
                self._made.meta.events.register("before-send", self._in_time)  # type: ignore[attr-defined] # see above
            return self._made

    def _in_time(self, **_: object) -> None:
        """Stop boto3 from sending a request again when the call's deadline is over."""
        if time.monotonic() >= self._deadline.at:
            raise TimeoutError


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """How long boto3 waits for a service, and how often it tries.

    :param connect_s: for a connection.
    :param read_s: for the next bytes of an answer.
    :param attempts: tries in all, if the service is busy, fails (5xx) or does not answer.
    """

    connect_s: float = 3.0
    read_s: float = 5.0
    attempts: int = 5


USUAL = RetryPolicy()
SLOW = RetryPolicy(read_s=15.0)


def _config(timeout_s: float, patience: RetryPolicy) -> Config:
    return Config(
        connect_timeout=min(patience.connect_s, timeout_s),
        read_timeout=min(patience.read_s, timeout_s),
        retries={"mode": "standard", "total_max_attempts": patience.attempts},
    )


def ec2(settings: AwsConfig) -> Service["EC2Client"]:
    return _service("ec2", settings, settings.timeouts.call_s, SLOW)


def iam(settings: AwsConfig) -> Service["IAMClient"]:
    return _service("iam", settings, settings.timeouts.call_s, SLOW)


def secret_service(kind: Literal["ssm", "secretsmanager"], settings: SecretsConfig) -> Service[Any]:
    return _service(
        kind, settings, settings.timeout_s, USUAL, words=_SECRET_WORDS, late=DeadlineError
    )


def _service(
    kind: str,
    settings: AwsConfig | SecretsConfig,
    timeout_s: float,
    patience: RetryPolicy,
    **more: Any,  # noqa: ANN401 - of Service
) -> Service[Any]:
    region, endpoint_url = settings.region, settings.endpoint_url
    config = _config(timeout_s, patience)
    return Service(
        f"{kind} at {endpoint_url or 'AWS'}, region {region or 'of the AWS settings'}",
        lambda: boto3.session.Session().client(  # type: ignore[call-overload] # the overloads want a literal name of a service
            kind, region_name=region, endpoint_url=endpoint_url, config=config
        ),
        timeout_s=timeout_s,
        **more,
    )


class S3Service:
    """S3, or a compatible store, for the objects under one prefix.

    :param place: ``s3://bucket/prefix``.
    :ivar prefix: with a slash at its end; empty if there is none.
    """

    def __init__(self, place: str, config: S3Config, *, patience: RetryPolicy = USUAL) -> None:
        self.place = place
        self.bucket, prefix = bucket_and_prefix(place)
        self.prefix = f"{prefix}/" if prefix else ""
        self.config = config
        self.patience = patience
        self._service = Service(
            f"bucket {self.bucket} at {config.endpoint_url or 'AWS'}",
            self._make,
            timeout_s=config.timeout_s,
            words=_S3_WORDS,
        )

    def call(self, verb: str, key: str, work: "Callable[[S3Client], T]") -> T:
        """Do the same as :meth:`Service.call`; ``key`` names the object in messages."""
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
            # By default boto3 signs links with the older version of signatures.
            signature_version="s3v4",
        )
        return boto3.session.Session().client(
            "s3",
            endpoint_url=config.endpoint_url,
            region_name=config.region,
            config=_config(config.timeout_s, self.patience).merge(more),
        )
