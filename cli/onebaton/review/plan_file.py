"""The file of a plan: what will be done, and everything that it was decided on.

``onebaton plan --out`` composes it (:func:`compose`), signs and writes it (:func:`write`), and
makes a comment of it for reviewers (:func:`plan_comment`). ``onebaton rollout --plan`` reads it
(:func:`read`), checks its signature (:meth:`PlanFile.require_trusted`), and compares what it was
decided on with the present state (:mod:`onebaton.review.guard`).

Digest and signatures are over the plan as canonical JSON, so they do not depend on the layout of
the file (:class:`Envelope`). It holds no secret: it has only digests of the configuration, and
nothing that Terraform calls sensitive. Times are seconds since the epoch, in UTC.
"""

import base64
import errno
import hashlib
import json
import os
import re
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Literal

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_pem_private_key,
    load_pem_public_key,
)
from pydantic import ConfigDict
from pydantic.dataclasses import dataclass as strict_dataclass

from onebaton.config.schema import RAISED_DEFAULTS, RETIRED_SETTINGS, ClusterConfig
from onebaton.cutover.cut import CutOver
from onebaton.errors import (
    ConfigError,
    OnebatonError,
    RefusedError,
    UnreadableError,
    UsageError,
)
from onebaton.health.doctor import Diagnosis, Verdict
from onebaton.model import (
    NodeSpec,
    Preview,
    Quorum,
    RecordedChange,
    Schema,
    Secret,
    StateIdentity,
    World,
)
from onebaton.planner import describe_roll
from onebaton.rollout.plan import Plan
from onebaton.rollout.situation import CutWay, Situation, Wanted, schema_of
from onebaton.rollout.steps.hand_over import HandOver
from onebaton.rollout.steps.provision import Destroy, Provision
from onebaton.rollout.steps.retire import Swap
from onebaton.rollout.steps.step import nodes_wanted
from onebaton.state.store import canonical, digest_of, read_json
from onebaton.templates import render_template

#: Larger files are not read: a plan of nine servers takes about 40 kB.
LARGEST_BYTES = 16 * 1024 * 1024
#: Signed together with the plan, so that a signature of something else is never valid for one.
CONTEXT = b"onebaton plan 1\n"
#: Longest time from the end of an election to the first write through the virtual IP
#: (docs/opennebula.md, "The virtual IP").
AFTER_ELECTION_S = 0.3

_STRICT = ConfigDict(strict=True, extra="forbid")
#: User and password in a URL. They are secrets, so they are left out.
_USER_AND_PASSWORD = re.compile(r"(?<=://)[^/@\s]*@")


# What a plan holds. The file has the same names: changing one changes the format.


@dataclass(frozen=True, slots=True)
class Votes:
    """Numbers of servers, as in :class:`~onebaton.model.Quorum`."""

    voters: int
    healthy: int
    needed: int


@dataclass(frozen=True, slots=True)
class Listed:
    """A server in the zone's list; ``id`` is ``None`` until it has joined."""

    id: int | None
    name: str
    endpoint: str


@dataclass(frozen=True, slots=True)
class Waypoint:
    """How the zone must look at one moment of a rollout.

    :param leader: name of the server that leads; ``None`` if none does.
    :param members: ordered by endpoint.
    """

    leader: str | None
    members: tuple[Listed, ...]
    schema: str | None


@dataclass(frozen=True, slots=True)
class PlannedStep:
    """One step, with the quorum around it.

    :param kind: first word of the id, e.g. ``join``.
    :param during: the quorum at the worst moment of the step.
    :param zone: how the zone must look afterwards.
    """

    id: str
    kind: str
    what: str
    why: str
    before: Votes
    during: Votes
    after: Votes
    zone: Waypoint


@dataclass(frozen=True, slots=True)
class PlannedImage:
    """The new image; ``channel`` is ``None`` if it was chosen as the newest of its version."""

    name: str
    digest: str
    version: str
    schema: str
    recipe_digest: str
    built_at: str
    channel: str | None


@dataclass(frozen=True, slots=True)
class PlannedPlatform:
    """What the platform would do in the first step that makes or destroys machines.

    Later ones cannot be previewed, because they start from what this one leaves.

    :param state: Terraform's, when the plan was made; ``None`` before the first node.
    :param changes: in Terraform's saved plan, ordered by address.
    :param plan_digest: over ``changes``, because the saved plan's file has other bytes each time.
    """

    kind: str
    state: StateIdentity | None
    pending: tuple[str, ...]
    changes: tuple[RecordedChange, ...]
    plan_digest: str


@dataclass(frozen=True, slots=True)
class PlannedRehearsal:
    """The rehearsal that a cut-over relies on; ``digest`` is over its report."""

    kept_as: str
    digest: str
    began_at: float
    ahead_proven: bool
    migrators: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PlannedLoss:
    """A table whose loss of rows was accepted; ``rows`` is e.g. ``2099 → 0``."""

    table: str
    rows: str


@dataclass(frozen=True, slots=True)
class PlannedGap:
    """An expected time without writes; ``seconds`` is ``None`` if it is not known."""

    step: str
    seconds: float | None
    source: str


@dataclass(frozen=True, slots=True)
class PlannedFinding:
    """What the doctor found that is not ok."""

    check: str
    verdict: Verdict
    what: str
    evidence: str
    way_out: str


@dataclass(frozen=True, slots=True)
class Asked:
    """Options that the plan depends on: the rollout takes them from here."""

    version: str | None
    cut: Literal["auto", "stand-by", "plain"] | None
    accepted: tuple[str, ...]


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class Artefact:
    """A plan, and what it was decided on.

    :param onebaton: version of the program that made it.
    :param settings: digests of the configuration's values by dotted key.
    :param start: the zone when it was made.
    """

    zone: str
    onebaton: str
    created_at: float
    expires_at: float
    asked: Asked
    title: str
    strategy: str
    cut_way: CutWay | None
    reason: str
    from_version: str | None
    from_schema: str | None
    image: PlannedImage
    settings: dict[str, str]
    start: Waypoint
    steps: tuple[PlannedStep, ...]
    platform: PlannedPlatform
    rehearsal: PlannedRehearsal | None
    losses: tuple[PlannedLoss, ...]
    gaps: tuple[PlannedGap, ...]
    findings: tuple[PlannedFinding, ...]
    warnings: tuple[str, ...]
    carried: tuple[str, ...] = ()

    @property
    def waypoints(self) -> tuple[Waypoint, ...]:
        """How the zone must look before the first step, and after each."""
        return (self.start, *(step.zone for step in self.steps))


@dataclass(frozen=True, slots=True)
class Signature:
    """An Ed25519 signature (RFC 8032) in base64, and the fingerprint of its key."""

    key: str
    signature: str


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class Envelope:
    """The whole file.

    Plan and digest may have any type here: a plan that was changed must be refused for its digest,
    and not as a file of another format.
    """

    format: Literal[1]
    plan: object
    digest: object
    signatures: tuple[Signature, ...]


def plain(artefact: Artefact) -> dict[str, object]:
    data: dict[str, object] = json.loads(json.dumps(asdict(artefact)))
    return data


def essence(artefact: Artefact) -> str:
    """Digest over a plan without its times and without what the doctor found."""
    passing = {"created_at", "expires_at", "findings"}
    return digest_of({key: value for key, value in plain(artefact).items() if key not in passing})


# Composing it


def compose(
    wanted: Wanted,
    world: World,
    plan: Plan,
    *,
    onebaton: str,
    asked: Asked,
    settings: Mapping[str, str],
    channel: str | None,
    platform: str,
    state: StateIdentity | None,
    preview: Preview,
    findings: Sequence[Diagnosis],
    carried: tuple[str, ...] = (),
    created_at: float,
    expires_at: float,
) -> Artefact:
    """Put together a plan and what it was decided on; ``preview`` is for :func:`first_nodes`."""
    situation = Situation(wanted, world)
    view = describe_roll(wanted, world, plan, dated=True)
    cuts = situation.cutting or situation.changes_schema
    found = wanted.cut.rehearsal if cuts else None
    image = wanted.image
    return Artefact(
        zone=wanted.zone,
        onebaton=onebaton,
        created_at=created_at,
        expires_at=expires_at,
        asked=asked,
        title=view.title,
        strategy=view.strategy,
        cut_way=next((step.way for step in plan.steps if isinstance(step, CutOver)), situation.way)
        if cuts
        else None,
        reason=view.reason,
        from_version=view.from_version,
        from_schema=_schema_text(situation.schema),
        image=PlannedImage(
            image.name,
            image.digest,
            image.version,
            str(image.schema),
            image.recipe_digest,
            image.built_at,
            channel,
        ),
        settings=dict(settings),
        start=waypoint_of(world),
        steps=tuple(_steps(situation, plan)),
        platform=PlannedPlatform(
            kind=platform,
            state=state,
            pending=preview.pending,
            changes=preview.changes,
            plan_digest=digest_of([asdict(change) for change in preview.changes]),
        ),
        rehearsal=PlannedRehearsal(
            found.kept_as,
            digest_of(asdict(found)),
            found.began_at,
            found.ahead_proven is True,
            found.migrators,
        )
        if found is not None
        else None,
        losses=tuple(PlannedLoss(*loss) for loss in sorted(found.losses.items())) if found else (),
        gaps=tuple(_gaps(wanted, plan)),
        findings=tuple(
            PlannedFinding(one.check, one.verdict, one.what, one.evidence, one.way_out)
            for one in findings
            if one.verdict is not Verdict.OK
        ),
        warnings=view.warnings,
        carried=carried,
    )


def waypoint_of(world: World) -> Waypoint:
    servers = sorted((m.server for m in world.members), key=lambda server: server.endpoint)
    return Waypoint(
        leader=world.leader.server.name if world.leader is not None else None,
        members=tuple(Listed(server.id, server.name, server.endpoint) for server in servers),
        schema=_schema_text(schema_of(world)),
    )


def _schema_text(schema: Schema | None) -> str | None:
    return str(schema) if schema is not None and schema.shared else None


def _steps(situation: Situation, plan: Plan) -> Iterator[PlannedStep]:
    known = {m.server.endpoint: m.server.id for m in situation.world.members}
    for transition in plan:
        step = transition.step
        world = step.world_after(situation)
        zone = waypoint_of(world)
        # New servers have made-up ids in the forecast: the leader will choose the real ones.
        members = (
            one if known.get(one.endpoint) == one.id else replace(one, id=None)
            for one in zone.members
        )
        yield PlannedStep(
            id=step.id,
            kind=step.id.partition(":")[0],
            what=str(step),
            why=transition.why,
            before=_votes(transition.before),
            during=_votes(transition.during),
            after=_votes(transition.after),
            zone=replace(zone, members=tuple(members)),
        )
        situation = Situation(situation.wanted, world)


def _votes(quorum: Quorum) -> Votes:
    return Votes(quorum.voters, quorum.healthy, quorum.needed)


def _gaps(wanted: Wanted, plan: Plan) -> Iterator[PlannedGap]:
    steered_s = wanted.steered_timeout_ms / 1000
    for step in plan.steps:
        if isinstance(step, HandOver):
            yield PlannedGap(
                step.id,
                round(steered_s + AFTER_ELECTION_S, 1),
                f"one election, steered: {steered_s:g} s until the new leader stands for it, and "
                f"up to {AFTER_ELECTION_S:g} s until the virtual IP has moved",
            )
        if isinstance(step, CutOver):
            found = wanted.cut.rehearsal
            seconds = found.outage_s(step.way) if found is not None else None
            if seconds is None:
                yield PlannedGap(step.id, None, "it was not rehearsed")
            else:
                yield PlannedGap(step.id, round(seconds, 1), "measured in the rehearsal")


def first_nodes(world: World, plan: Plan) -> tuple[NodeSpec, ...] | None:
    """All nodes after the first step that makes or destroys some, ordered by name.

    :returns: ``None`` if there is no such step.
    """
    for step in plan.steps:
        match step:
            case Provision(nodes=nodes):
                return nodes_wanted(world.nodes, made=nodes)
            case Destroy(names=names):
                return nodes_wanted(world.nodes, gone=names)
            case Swap(node=spec):
                return nodes_wanted(world.nodes, made=[spec])
    return None


def settings_of(config: ClusterConfig, folder: Path) -> dict[str, str]:
    """A digest of each value of the configuration by its dotted key, defaults included.

    Comments, order, layout and the folder of the file make no difference. Secrets are not read:
    only the places that they come from count.

    :param folder: of the file, absolute.
    """
    return {
        key: _digest(_portable(value, folder))
        for key, value in sorted(_values(config.model_dump(mode="json")))
    }


def changed_settings(planned: Mapping[str, str], now: Mapping[str, str]) -> tuple[str, ...]:
    """Keys whose values differ. A setting that is newer than the plan counts only if it is set."""
    unset = _digest(None)
    raised = {
        key
        for key, values in RAISED_DEFAULTS.items()
        if (planned.get(key), now.get(key)) == tuple(map(_digest, values))
    }
    empty = {key for key in now.keys() - planned.keys() if now[key] == _digest([])}
    keys = sorted({*planned, *now} - RETIRED_SETTINGS.keys() - raised - empty)
    return tuple(key for key in keys if planned.get(key, unset) != now.get(key, unset))


def _digest(value: object) -> str:
    return digest_of(value).removeprefix("sha256:")[:16]


def _values(data: object, prefix: str = "") -> Iterator[tuple[str, object]]:
    if isinstance(data, Mapping):
        for key, value in data.items():
            yield from _values(value, f"{prefix}.{key}" if prefix else str(key))
    else:
        yield prefix, data


def _portable(value: object, folder: Path) -> object:
    """The value without the configuration's folder, and without passwords."""
    if isinstance(value, list):
        return [_portable(item, folder) for item in value]
    if isinstance(value, str):
        return _USER_AND_PASSWORD.sub("", value.removeprefix(f"{folder}/"))
    return value


# Writing and reading the file


def write(path: Path, artefact: Artefact, key: Secret | None) -> str:
    """Write the file, completely or not at all, and sign it if there is a key; return its digest.

    :raises UsageError: if it cannot be written.
    """
    plan = plain(artefact)
    signatures = (sign(canonical(plan), key),) if key is not None else ()
    digest = digest_of(plan)
    file = Envelope(1, plan, digest, signatures)
    write_text(path, json.dumps(asdict(file), indent=1, ensure_ascii=False) + "\n")
    return digest


def write_text(path: Path, text: str) -> None:
    """Write a file that all users may read, completely or not at all.

    :raises UsageError: if it cannot be written.
    """
    try:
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
    except OSError as error:
        raise UsageError(
            f"{path} cannot be written: {error.strerror}", resolution="Name another file."
        ) from None


def read(path: Path) -> "PlanFile":
    """Read a file, and check its digest.

    :raises UnreadableError: if it is no plan, or one of another format.
    :raises RefusedError: if the digest is not that of the plan.
    """
    what = f"the plan {path}"
    resolution = "Name a file that `onebaton plan --out` wrote, with this version of onebaton."
    try:
        with path.open("rb") as opened:
            content = opened.read(LARGEST_BYTES + 1)
        if len(content) > LARGEST_BYTES:
            raise OSError(errno.EFBIG, f"it is larger than {LARGEST_BYTES} bytes")
        data = canonical(json.loads(content, object_pairs_hook=_without_twins))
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
            details=[f"the file says {file.digest}", f"its plan has {digest}"],
            resolution="Take the file as `onebaton plan` wrote it, or make a new plan.",
        )
    body = canonical(file.plan)
    artefact = read_json(body, Artefact, what=what, resolution=resolution)
    return PlanFile(artefact, digest, body, file.signatures)


def _without_twins(pairs: list[tuple[str, object]]) -> dict[str, object]:
    """Refuse a key that occurs twice: a reviewer's program might show the other value."""
    if len({key for key, _ in pairs}) != len(pairs):
        raise ValueError("a key appears twice")
    return dict(pairs)


# Signing it, and checking signatures; keys are PEM files


@dataclass(frozen=True, slots=True)
class PlanFile:
    """A plan as it was read; its digest is right, its signatures are not checked yet.

    :param body: the plan as it is in the file, for checking signatures. ``artefact`` written anew
        would not do: it turns 3 into 3.0, so that a used plan with such a change, and so another
        digest, could be carried out again with the same signature.
    """

    artefact: Artefact
    digest: str
    body: bytes
    signatures: tuple[Signature, ...]

    def require_trusted(self, keys: tuple[Path, ...], *, required: bool) -> str | None:
        """Check that the plan was signed with one of these public keys.

        :param required: a plan without a signature is refused.
        :returns: fingerprint of the key that signed it; ``None`` if it is not signed, or no keys
            are given.
        :raises RefusedError: if it is not signed and has to be, or no signature is right.
        """
        known = _public_keys(keys)
        if not self.signatures or not known:
            if required:
                raise RefusedError(
                    "the plan is unsigned, and plans.require_signature is set",
                    resolution="Make it anew and sign it: onebaton plan --out FILE --sign-key KEY",
                )
            return None
        for one in self.signatures:
            if one.key in known and _fits(self.body, one.signature, known[one.key]):
                return one.key
        names = ", ".join(one.key for one in self.signatures)
        raise RefusedError(
            "the plan's signature is wrong",
            details=[f"signed by {names}; plans.public_keys are {', '.join(known)}"],
            resolution="Take plans only from people who may sign them. Make a new one, and sign it "
            "with a key whose public half is in plans.public_keys.",
        )


def sign(body: bytes, key: Secret) -> Signature:
    """Sign a plan with a private key in PEM (PKCS #8) that is not encrypted.

    :raises ConfigError: if the key is not one.
    """
    try:
        private = load_pem_private_key(key.reveal().encode(), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        # Without the library's message, which might show a part of the secret.
        raise _no_key("the private key of --sign-key") from None
    if not isinstance(private, Ed25519PrivateKey):
        raise _no_key("the private key of --sign-key")
    signature = private.sign(CONTEXT + body)
    return Signature(_fingerprint(private.public_key()), base64.b64encode(signature).decode())


def _public_keys(files: tuple[Path, ...]) -> dict[str, Ed25519PublicKey]:
    """Public keys by their fingerprints.

    :raises ConfigError: if a file does not hold one.
    """
    found = {}
    for file in files:
        try:
            key = load_pem_public_key(file.read_bytes())
        except (OSError, ValueError, UnsupportedAlgorithm):
            raise _no_key(f"plans.public_keys: {file}") from None
        if not isinstance(key, Ed25519PublicKey):
            raise _no_key(f"plans.public_keys: {file}")
        found[_fingerprint(key)] = key
    return found


def _fits(body: bytes, signature: str, key: Ed25519PublicKey) -> bool:
    """Whether this key made the signature for this plan."""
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
        resolution="Make one: openssl genpkey -algorithm ed25519 -out plan.key; its public half: "
        "openssl pkey -in plan.key -pubout -out plan.pub",
    )


# The comment for reviewers, in Markdown: short enough to read in a minute. It must stay the same as
# long as the zone does, so it has no ages and nothing that the doctor measured.

#: GitHub takes 65,536 characters in a comment; GitLab a million.
MAX_LENGTH = 60_000
#: How many entries of each list are shown: the first number with which the comment is short enough.
LIMITS = (400, 200, 100, 50, 25, 10, 5)
#: Longest text of one entry.
MAX_TEXT = 600

STRATEGIES = {
    "surge": "all new nodes are made and seeded at once; the zone never has fewer healthy voters",
    "one-by-one": "at most one extra node; takes longer, and needs less room",
    "swap": "each machine is made anew under its name, address and server id; meanwhile there "
    "is one voter fewer",
}
_WORST_FIRST = (Verdict.BLOCKER, Verdict.UNKNOWN, Verdict.WARNING)


def plan_comment(artefact: Artefact, *, command: str, ways_back: Sequence[str]) -> str:
    """The comment on a plan, with the command that carries it out and the ways back."""
    findings = sorted(
        artefact.findings, key=lambda f: (_WORST_FIRST.index(f.verdict), f.check, f.what)
    )
    return _render(
        "comments/plan.md.j2",
        artefact.zone,
        plan=artefact,
        essence=essence(artefact).removeprefix("sha256:")[:12],
        about_strategy=STRATEGIES.get(artefact.strategy, "") if artefact.cut_way is None else "",
        outage=_outage(artefact),
        findings=findings,
        doctor=_count(findings),
        command=command,
        fence=fence(command),
        ways_back=ways_back,
    )


def refusal_comment(zone: str, error: OnebatonError) -> str:
    """The comment that says why there is no plan."""
    return _render("comments/refused.md.j2", zone, error=error)


def _render(template: str, zone: str, **variables: object) -> str:
    """Render a comment with as many entries as fit; pipelines find it again by its marker."""
    variables |= {"zone": zone, "marker": f"<!-- onebaton-plan zone={zone} -->", "cut": _cut}
    for limit in LIMITS:
        text = render_template(template, {**variables, "limit": limit})
        if len(text) <= MAX_LENGTH:
            break
    return text


def fence(text: str) -> str:
    """What to put around a block of code: more backticks than it has itself."""
    return "`" * max(3, 1 + max(map(len, re.findall(r"`+", text)), default=0))


def _count(found: Sequence[PlannedFinding]) -> str:
    counts = Counter(one.verdict for one in found)
    return ", ".join(f"{count} {verdict}" for verdict, count in counts.items()) or "all is well"


def _outage(artefact: Artefact) -> str:
    known = [gap.seconds for gap in artefact.gaps if gap.seconds is not None]
    if not artefact.gaps:
        return "none is to be expected"
    if len(known) < len(artefact.gaps):
        return "unknown"
    times = "once" if len(known) == 1 else f"{len(known)} times"
    return f"{times}, about {max(known):.1f} s without writes"


def _cut(text: str) -> str:
    return text if len(text) <= MAX_TEXT else f"{text[:MAX_TEXT]}… ({len(text) - MAX_TEXT} more)"
