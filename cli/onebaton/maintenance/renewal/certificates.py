"""Finds the certificates that were renewed on one node, with their keys and chains. No I/O."""

import contextlib
import posixpath
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from functools import cache

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from onebaton.core.model.facts import ServedCertificate
from onebaton.machines.node.files import File, Files

MAX_LINKS = 8


def find_renewed(own: Files, others: Sequence[Files], now: float) -> dict[str, File]:
    """The files that a node needs of the others.

    A renewal is a certificate at the same path, for one of the same names, that is valid and was
    issued later. So a node's own certificate stays, and none is replaced by an older one.
    """
    result = dict(own)
    for other in others:
        for name in sorted(own.keys() & other.keys()):
            old, new = _certificate_at(result, name), _certificate_at(other, name)
            if old is None or new is None or _names_of(old).isdisjoint(_names_of(new)):
                continue
            if _is_valid(new, now) and _age_of(new) > _age_of(old):
                related = [*_list_related(result, other, old, new)]
                result |= {step: other[step] for path in related for step in _follow(other, path)}
    return {name: file for name, file in result.items() if not _is_same(own.get(name), file)}


def list_broken(before: Files, after: Files) -> list[str]:
    """The certificates that had their private key, and would be invalid or lack it."""
    names = sorted(before) if before != after else ()
    return [name for name in names if _has_key(before, name) and not _has_key(after, name)]


def describe_invalid(before: Files, after: Files, now: float) -> Iterator[str]:
    """Describe each certificate that would replace another one, and is not valid now."""
    for name in sorted(before):
        old, new = _certificate_at(before, name), _certificate_at(after, name)
        if old is not None and new is not None and new != old and not _is_valid(new, now):
            begins, ends = _age_of(new)
            yield f"/{name}: valid from {begins:%Y-%m-%d %H:%M} to {ends:%Y-%m-%d %H:%M} UTC"


def list_serials(own: Files, renewed: Files) -> set[int]:
    """List the serial numbers of the certificates that these files replace."""
    after = {**own, **renewed}
    pairs = ((_certificate_at(own, name), _certificate_at(after, name)) for name in renewed)
    return {
        old.serial_number
        for old, new in pairs
        if old and new and old.serial_number != new.serial_number
    }


def describe_served(port: int, unit: str, pem: bytes) -> ServedCertificate | None:
    if (found := _parse_certificate(pem)) is None:
        return None
    subject, ends = min(_names_of(found), default=""), found.not_valid_after_utc.timestamp()
    begins = found.not_valid_before_utc.timestamp()
    return ServedCertificate(port, unit, subject, found.serial_number, begins, ends)


def _list_related(
    own: Files, other: Files, old: x509.Certificate, new: x509.Certificate
) -> Iterator[str]:
    for name in other:
        ours, theirs = _certificate_at(own, name), _certificate_at(other, name)
        is_chain = ours and theirs and (ours.subject, theirs.subject) == (old.issuer, new.issuer)
        is_chain = is_chain and (old.issuer != new.issuer or other[name].link)
        if theirs == new or is_chain or _key_at(other, name) == new.public_key():
            yield name


def _has_key(files: Files, name: str) -> bool:
    found = _certificate_at(files, name)
    return found is not None and any(_key_at(files, key) == found.public_key() for key in files)


def _follow(files: Files, name: str) -> list[str]:
    """A path, and those that it links to. certbot renews by changing links."""
    steps = [name]
    while files[name].link and len(steps) < MAX_LINKS:
        directory = posixpath.dirname(f"/{name}")
        name = posixpath.normpath(posixpath.join(directory, files[name].text)).lstrip("/")
        if name not in files:
            break
        steps.append(name)
    return steps


def _content_at(files: Files, name: str) -> bytes:
    return files[_follow(files, name)[-1]].content if name in files else b""


def _certificate_at(files: Files, name: str) -> x509.Certificate | None:
    return _parse_certificate(_content_at(files, name))


def _key_at(files: Files, name: str) -> object:
    return _parse_public_half(_content_at(files, name))


@cache
def _parse_certificate(pem: bytes) -> x509.Certificate | None:
    with contextlib.suppress(ValueError, UnsupportedAlgorithm, x509.InvalidVersion):
        found = x509.load_pem_x509_certificate(pem)
        # These parts are parsed on first use.
        _ = found.public_key(), found.subject, found.issuer, found.extensions
        return found
    return None


@cache
def _parse_public_half(pem: bytes) -> object:
    with contextlib.suppress(ValueError, TypeError, UnsupportedAlgorithm):
        return load_pem_private_key(pem, None).public_key()
    return None


def _is_valid(certificate: x509.Certificate, now: float) -> bool:
    begins, ends = _age_of(certificate)
    return begins <= datetime.fromtimestamp(now, UTC) < ends


def _age_of(certificate: x509.Certificate) -> tuple[datetime, datetime]:
    return certificate.not_valid_before_utc, certificate.not_valid_after_utc


def _names_of(certificate: x509.Certificate) -> set[str]:
    common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    if names := {str(name.value) for name in common}:
        return names
    values = (extension.value for extension in certificate.extensions)
    lists = (value for value in values if isinstance(value, x509.SubjectAlternativeName))
    return {str(name.value) for names in lists for name in names}


def _is_same(one: File | None, other: File) -> bool:
    return one is not None and (one.content, one.link) == (other.content, other.link)
