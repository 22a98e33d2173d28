"""HTTP requests that trust the system's certificates, and the reasons why they fail."""

import ssl
from typing import Any

import requests
import truststore
from requests.adapters import HTTPAdapter


class _SystemTrust(HTTPAdapter):
    """Adds the system's certificate authorities to those of requests and of REQUESTS_CA_BUNDLE."""

    def build_connection_pool_key_attributes(self, *args: Any, **kwargs: Any) -> tuple[Any, Any]:  # noqa: ANN401 - passed through
        host, pool = super().build_connection_pool_key_attributes(*args, **kwargs)
        context = truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        # As in urllib3's own context.
        context.hostname_checks_common_name = False
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        return host, {**pool, "ssl_context": context}


def open_session() -> requests.Session:
    session = requests.Session()
    session.mount("https://", _SystemTrust())
    return session


def find_reason(error: BaseException) -> str:
    """The text of the innermost error. The outer ones repeat the URL, which may be a secret."""
    while cause := error.__cause__ or error.__context__:
        error = cause
    return str(error) or type(error).__name__
