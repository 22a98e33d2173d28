"""Turns the failures of AWS services and of boto3 into errors with their reason and a remedy."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from botocore import exceptions as boto
from botocore.exceptions import ClientError
from botocore.parsers import ResponseParserError

from onebaton.core.errors import ConfigError, OnebatonError, UnavailableError
from onebaton.core.state.redaction import hide
from onebaton.core.util.certificates import advise_on_certificate

#: Maximum length of a service's text in a message.
SHOWN_TEXT = 400
#: From here on, a service's text repeats the signed request.
_ECHO = re.compile(r"(AWS4-|Credential=|x-amz-security-token|The Canonical String).*", re.I | re.S)
#: The text of InvalidSignatureException for a wrong clock.
_SKEWED = re.compile("Signature (expired|not yet current)")
_CODE = re.compile(r"[A-Za-z0-9_.:-]{1,80}")
#: Suffixes of the codes for missing resources, e.g. ``InvalidAMIID.NotFound``.
_MISSING = ("NotFound", "NoSuchEntity", "Malformed", ".Unavailable")
_NO_CREDENTIALS: tuple[type[Exception], ...] = (
    boto.NoCredentialsError,
    boto.PartialCredentialsError,
    boto.CredentialRetrievalError,
    boto.ProfileNotFound,
    boto.ConfigNotFound,
    boto.ConfigParseError,
    boto.InvalidConfigError,
    boto.MetadataRetrievalError,
)
#: Fault names by boto3's exceptions; the first match counts.
_BY_LIBRARY: tuple[tuple[tuple[type[Exception], ...], str], ...] = (
    ((boto.TokenRetrievalError, boto.SSOError), "expired"),
    (_NO_CREDENTIALS, "no keys"),
    ((boto.NoRegionError, boto.InvalidRegionError, boto.UnknownRegionError), "no region"),
    ((boto.SSLError,), "tls"),
    ((boto.ProxyConnectionError,), "proxy"),
    ((boto.ConnectionError, boto.HTTPClientError, boto.IncompleteReadError), "unreached"),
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
    "ExpiredToken": "expired",
    "ExpiredTokenException": "expired",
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
        "expired": FaultMessage(
            "the session has expired",
            f"Log in again (`aws sso login`) or renew AWS_SESSION_TOKEN, {_THEN_RESUME}",
        ),
        "tls": FaultMessage(
            "there is no trusted connection to the service",
            f"Check the reported error, and {section}.endpoint_url in cluster.yaml.",
        ),
        "proxy": FaultMessage(
            "the proxy gives no connection to the service",
            "Check the proxy and its login, and the variables https_proxy and no_proxy.",
        ),
        "other": FaultMessage("the call failed", f"Fix the reported error, {_THEN_RESUME}"),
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
            f"Fix the reported error, and check `{section}` in cluster.yaml.",
        ),
    }


#: Messages for EC2 and IAM.
PLATFORM_MESSAGES = {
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
S3_MESSAGES = {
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
SECRET_MESSAGES = {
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


def is_still_expired(error: Exception) -> bool:
    """boto3 raises a plain RuntimeError if a credential process gives it expired credentials."""
    return isinstance(error, RuntimeError) and "credentials are still expired" in str(error)


def explain(
    error: Exception, verb: str, service: str, messages: Mapping[str, FaultMessage]
) -> OnebatonError:
    """The error that reads "cannot ``verb``: …", with the reason of the service or of boto3."""
    name = name_fault(error)
    fault = messages.get(name, messages["wrong"])
    kind = type(error).__name__
    if isinstance(error, ClientError):
        tries = retries_of(error) + 1
        times = f", after {tries} attempts" if tries > 1 else ""
        kind = f"it answered {code_of(error)} (HTTP status {status_of(error)}){times}"
    # A parser's error quotes the response, which may be an object of the state.
    text = "" if name == "foreign" else _text_of(error)
    return fault.error(
        f"cannot {verb}: {fault.what}",
        details=[service, kind, *([text] if text else [])],
        resolution=advise_on_certificate(text, "AWS_CA_BUNDLE") or fault.resolution,
    )


def _text_of(error: Exception) -> str:
    """An error's own words on one line, without credentials."""
    if isinstance(error, ClientError):
        text = error.response.get("Error", {}).get("Message") or ""
    else:
        # The error of a connection names the URL, and the error before it has the reason.
        is_vague = isinstance(error, boto.EndpointConnectionError | boto.ProxyConnectionError)
        text = str(error.__context__ or error) if is_vague else str(error)
    return " ".join(hide(_ECHO.sub("", text), ()).split())[:SHOWN_TEXT]


def name_fault(error: Exception) -> str:
    """Name the fault, which is a key of the messages above."""
    if not isinstance(error, ClientError):
        kinds = (name for kinds, name in _BY_LIBRARY if isinstance(error, kinds))
        return "expired" if is_still_expired(error) else next(kinds, "other")
    code, status = code_of(error), status_of(error)
    if _SKEWED.match(_text_of(error)):
        return "clock"
    if code in _BY_CODE:
        return _BY_CODE[code]
    if code.startswith("KMS."):
        return "encryption"
    if code.endswith(_MISSING):
        return "missing"
    return _BY_STATUS.get(status) or ("broken" if status >= 500 else "wrong")
