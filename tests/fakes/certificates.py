"""Certificates with their keys."""

from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat


def issue(name: str, age_days: float = 0, *, issuer: str = "") -> tuple[bytes, bytes]:
    """A certificate that is valid for 90 days, and its key, in PEM."""
    key, begins = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC) - timedelta(age_days)
    names = (x509.Name.from_rfc4514_string(f"CN={one}") for one in (issuer or name, name))
    validity = begins, begins + timedelta(90)
    draft = x509.CertificateBuilder(
        *names, key.public_key(), x509.random_serial_number(), *validity
    )
    certificate = draft.sign(key, SHA256()).public_bytes(Encoding.PEM)
    return certificate, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
