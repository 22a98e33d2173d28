"""The remedy for a server's certificate that a client has rejected."""

import re

#: As OpenSSL, urllib3 and Go word them.
_UNKNOWN_AUTHORITY = re.compile("unable to get local issuer|self.signed cert|unknown authority")
_OUT_OF_DATE = re.compile("certificate (has expired|is not yet valid)")
_OTHER_NAME = re.compile(
    "(Hostname|IP address) mismatch|hostname .* doesn't match|no appropriate subjectAltName"
    "|certificate is valid for|cannot validate certificate for"
)


def advise_on_certificate(reason: str, variable: str) -> str | None:
    """Return ``None`` unless ``reason`` is a known fault of a certificate.

    :param variable: names a file of further certificate authorities to that client.
    """
    if _UNKNOWN_AUTHORITY.search(reason):
        return (
            "Add the authority of the server's certificate to this machine's trusted certificates "
            f"(update-ca-certificates), or set {variable} to its file."
        )
    if _OUT_OF_DATE.search(reason):
        return "Check this machine's clock. If it is right, renew the server's certificate."
    if _OTHER_NAME.search(reason):
        return "Use a host name that the server's certificate lists."
    return None
