"""What AWS does wrong, in words."""

import threading

import pytest
from botocore.exceptions import (
    ClientError,
    EndpointConnectionError,
    NoCredentialsError,
    ParamValidationError,
    ProxyConnectionError,
    UnauthorizedSSOTokenError,
)

from onebaton.core.errors import UnavailableError
from onebaton.core.state.aws_session import Service

REASON = "It is forbidden by a policy."
SAID = f"{REASON} AWS4-HMAC-SHA256 Credential=AKIAKEY/s3, Signature=s3cret"


class Client:
    """As much of a client as a service touches before it is asked."""

    class meta:  # noqa: N801 - the library's name
        class events:  # noqa: N801 - the library's name
            @staticmethod
            def register(_event: str, _hook: object) -> None:
                pass


def answer(code: str, status: int = 400, tries: int = 1) -> ClientError:
    return ClientError(
        {
            "Error": {"Code": code, "Message": SAID},
            "ResponseMetadata": {"HTTPStatusCode": status, "RetryAttempts": tries - 1},
        },
        "RunInstances",
    )


def service(timeout_s: float = 5.0) -> Service[Client]:
    return Service("EC2 in eu-central-1", Client, timeout_s=timeout_s)


def failing(error: Exception):
    def work(_client):
        raise error

    return work


@pytest.mark.parametrize(
    ("code", "status", "words"),
    [
        ("UnauthorizedOperation", 403, "access is denied"),
        ("AuthFailure", 401, "invalid or expired"),
        ("ExpiredToken", 400, "session has expired"),
        ("RequestLimitExceeded", 503, "overloaded"),
        ("InsufficientInstanceCapacity", 500, "no capacity"),
        ("VcpuLimitExceeded", 400, "limit is reached"),
        ("InvalidSubnetID.NotFound", 400, "does not exist"),
        ("InternalError", 500, "the service failed"),
        ("Unheard", 403, "access is denied"),
        ("Unheard", 400, "rejected the request"),
        ("NotImplemented", 501, "rejected the request"),
    ],
)
def test_an_answer_is_reported_with_its_reason_and_without_the_request(code, status, words):
    with pytest.raises(UnavailableError) as caught:
        service().call("list the nodes", failing(answer(code, status, tries=3)))
    error = caught.value
    assert error.message.startswith("cannot list the nodes: ")
    assert words in error.message
    assert f"it answered {code} (HTTP status {status}), after 3 attempts" in error.details
    assert error.resolution
    assert error.details[-1] == REASON


@pytest.mark.parametrize(
    ("error", "words"),
    [
        (NoCredentialsError(), "credentials are missing"),
        (EndpointConnectionError(endpoint_url="https://x"), "cannot be reached"),
        (ProxyConnectionError(proxy_url="http://me:pw@proxy"), "the proxy"),
        (UnauthorizedSSOTokenError(), "session has expired"),
        (RuntimeError("the refreshed credentials are still expired."), "session has expired"),
        (ParamValidationError(report="a name is too long"), "the call failed"),
    ],
)
def test_what_the_library_finds_is_reported_without_a_word_of_s3(error, words):
    with pytest.raises(UnavailableError, match=words) as caught:
        service().call("list the nodes", failing(error))
    assert "s3" not in f"{caught.value.details}{caught.value.resolution}".lower()
    assert caught.value.details[-1] == str(error).replace("me:pw", "***").replace("\n", " ")


def test_a_call_ends_at_its_deadline():
    over = threading.Event()
    with pytest.raises(UnavailableError, match=r"timed out after 0\.2 s"):
        service(0.2).call("list the nodes", lambda _client: over.wait())
    over.set()


def test_what_is_missing_is_none_and_everything_else_an_error():
    asked = service()
    gone = failing(answer("InvalidGroup.NotFound"))
    assert asked.unless_missing("look for the group", gone) is None
    assert asked.unless_missing("look for the group", lambda _client: 7) == 7
    with pytest.raises(UnavailableError, match="denied"):
        asked.unless_missing("look", failing(answer("UnauthorizedOperation", 403)))
    with pytest.raises(UnavailableError, match="does not exist"):
        asked.call("look for the group", gone)
