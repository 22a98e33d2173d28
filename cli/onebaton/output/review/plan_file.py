"""Writes, signs and reads the file of a plan. Keys are PEM files.

Digest and signatures are over the plan as canonical JSON, so they do not depend on the file's
layout.
"""

import base64
import errno
import hashlib
import json
import os
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Generic

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_private_key,
    load_pem_public_key,
)

from onebaton.core.errors import ConfigError, RefusedError, UnreadableError, writing
from onebaton.core.model.secret import Secret
from onebaton.core.state.store import canonical, digest_of, read_json
from onebaton.output.review.artefact import (
    AnyArtefact,
    Artefact,
    Envelope,
    HostsArtefact,
    RollbackArtefact,
    Signature,
    WrittenPlan,
    plain,
)

#: Larger files are not read: a plan of nine servers takes about 40 kB.
LARGEST_BYTES = 16 * 1024 * 1024
#: Signed together with the plan, so that a signature of something else is never valid for one.
CONTEXT = b"onebaton plan 1\n"
#: A field that only this kind of plan has.
_KINDS = {"request": HostsArtefact, "cutover": RollbackArtefact}


def write(path: Path, artefact: WrittenPlan, key: Secret | None) -> str:
    plan = plain(artefact)
    signatures = (sign(canonical(plan), key),) if key is not None else ()
    digest = digest_of(plan)
    file = Envelope(1, plan, digest, signatures)
    write_text(path, json.dumps(asdict(file), indent=1, ensure_ascii=False) + "\n")
    return digest


def write_text(path: Path, text: str) -> None:
    """Write a world-readable file atomically; ``UsageError`` if that fails."""
    with writing(path):
        handle, name = tempfile.mkstemp(prefix=".onebaton-", dir=path.parent)
        temporary = Path(name)
        try:
            with os.fdopen(handle, "w", encoding="utf-8") as file:
                file.write(text)
            # Only the owner may read a temporary file; this one holds no secret.
            temporary.chmod(0o644)
            temporary.replace(path)
        finally:
            temporary.unlink(missing_ok=True)


def read(path: Path) -> "PlanFile[Any]":
    """Read a file of ``onebaton plan``: that of a rollout, or of a rollback."""
    return _read(path, Artefact, RollbackArtefact)


def read_as(path: Path, kind: type[AnyArtefact]) -> "PlanFile[AnyArtefact]":
    return _read(path, kind)


def _read(path: Path, *kinds: type) -> "PlanFile[Any]":
    """Read a file of one of these kinds, and check its digest.

    :raises UnreadableError: if it is no plan, or one of another format.
    :raises RefusedError: if the digest is not that of the plan.
    """
    what = f"the plan {path}"
    writer = "hypervisors plan" if HostsArtefact in kinds else "plan"
    resolution = f"Name a file that `onebaton {writer} --out` wrote, with this version of onebaton."
    try:
        with path.open("rb") as opened:
            content = opened.read(LARGEST_BYTES + 1)
        if len(content) > LARGEST_BYTES:
            raise OSError(errno.EFBIG, f"it is larger than {LARGEST_BYTES} bytes")
        data = canonical(json.loads(content, object_pairs_hook=_refuse_duplicates))
    except (OSError, ValueError, RecursionError) as error:
        reason = error.strerror if isinstance(error, OSError) else "this is not JSON"
        raise UnreadableError(
            f"{what} cannot be read", details=[str(reason)], resolution=resolution
        ) from None
    file = read_json(data, Envelope, what=what, resolution=resolution)
    digest = digest_of(file.plan)
    if file.digest != digest:
        raise RefusedError(
            f"the plan in {path} was tampered with: its digest does not match",
            details=[f"the file has {file.digest}", f"its plan has {digest}"],
            resolution="Use the file as `onebaton plan` wrote it, or create a new plan.",
        )
    body = canonical(file.plan)
    fields = file.plan if isinstance(file.plan, dict) else {}
    kind: type[Any] = next((found for key, found in _KINDS.items() if key in fields), Artefact)
    if kind not in kinds:
        raise UnreadableError(f"{what} is for another command", resolution=resolution)
    artefact = read_json(body, kind, what=what, resolution=resolution)
    return PlanFile(artefact, digest, body, file.signatures)


def _refuse_duplicates(pairs: list[tuple[str, object]]) -> dict[str, object]:
    """A reviewer's tool might show the other value of a duplicate key."""
    if len({key for key, _ in pairs}) != len(pairs):
        raise ValueError("a key appears twice")
    return dict(pairs)


@dataclass(frozen=True, slots=True)
class PlanFile(Generic[AnyArtefact]):
    """A plan with a valid digest and unchecked signatures.

    :param body: the plan as it is in the file, for checking signatures. Serialising ``artefact``
        would turn 3 into 3.0: a used plan with such a change, and so another digest, could be
        applied again with the same signature.
    """

    artefact: AnyArtefact
    digest: str
    body: bytes
    signatures: tuple[Signature, ...]

    def require_trusted(self, keys: tuple[Path, ...], *, required: bool) -> str | None:
        """Return the fingerprint of the signing key; ``None`` without a signature or keys.

        :raises RefusedError: if a required signature is missing, or no signature is valid.
        """
        known = _public_keys(keys)
        if not self.signatures or not known:
            if required:
                raise RefusedError(
                    "the plan is unsigned, and plans.require_signature is set",
                    resolution="Create a signed plan: onebaton plan --out FILE --sign-key KEY",
                )
            return None
        for signed in self.signatures:
            if signed.key in known and _is_valid(self.body, signed.signature, known[signed.key]):
                return signed.key
        names = ", ".join(signed.key for signed in self.signatures)
        raise RefusedError(
            "the plan's signature is wrong",
            details=[f"signed by {names}; plans.public_keys are {', '.join(known)}"],
            resolution="Accept plans only from authorised signers. Create a new one, and sign it "
            "with a key whose public half is in plans.public_keys.",
        )


def sign(body: bytes, key: Secret) -> Signature:
    """Sign a plan with an unencrypted PEM key (PKCS #8); ``ConfigError`` for any other."""
    try:
        private = load_pem_private_key(key.reveal().encode(), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        # Without the library's message, which might show a part of the secret.
        private = None
    if not isinstance(private, Ed25519PrivateKey):
        raise _no_key("the private key of --sign-key")
    signature = private.sign(CONTEXT + body)
    return Signature(_fingerprint(private.public_key()), base64.b64encode(signature).decode())


def _public_keys(files: tuple[Path, ...]) -> dict[str, Ed25519PublicKey]:
    found = {}
    for file in files:
        try:
            key = load_pem_public_key(file.read_bytes())
        except (OSError, ValueError, UnsupportedAlgorithm):
            key = None
        if not isinstance(key, Ed25519PublicKey):
            raise _no_key(f"plans.public_keys: {file}")
        found[_fingerprint(key)] = key
    return found


def _is_valid(body: bytes, signature: str, key: Ed25519PublicKey) -> bool:
    try:
        decoded = base64.b64decode(signature, validate=True)
        # The last character has unused bits: only one spelling of a signature is accepted.
        if base64.b64encode(decoded).decode() != signature:
            return False
        key.verify(decoded, CONTEXT + body)
    except (InvalidSignature, ValueError):
        return False
    return True


def _fingerprint(key: Ed25519PublicKey) -> str:
    """``ed25519:…``, the first half of the SHA-256 over the 32 bytes of a public key."""
    raw = key.public_bytes(Encoding.Raw, PublicFormat.Raw)
    return f"ed25519:{hashlib.sha256(raw).hexdigest()[:32]}"


def _no_key(what: str) -> ConfigError:
    return ConfigError(
        f"{what} is no Ed25519 key in PEM, or it is encrypted",
        resolution="Create one: openssl genpkey -algorithm ed25519 -out plan.key; its public half: "
        "openssl pkey -in plan.key -pubout -out plan.pub",
    )
