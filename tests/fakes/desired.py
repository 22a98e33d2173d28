"""What is wanted of a zone, in tests of the planner."""

from dataclasses import replace
from typing import Literal

from tests.fakes.simulated.machines import SCHEMA

from onebaton.core.config.schema import Gates, OnedConfig
from onebaton.core.model.image import Image, Schema
from onebaton.core.views import RehearsalView, TableRow
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState, Strategy

Method = Literal["auto", "stand-by", "offline"]
NEXT_SCHEMA = Schema("7.0.0", "7.0.0")
NORMAL_MS = 5000
STEERED_MS = 1000
SLOTS = {
    "a": tuple(f"10.0.0.{10 + i}" for i in range(1, 10)),
    "b": tuple(f"10.0.0.{20 + i}" for i in range(1, 10)),
}
ELSEWHERE = tuple(f"10.0.1.{i}" for i in range(1, 10))


def image(version: str = "6.10.5", *, schema: Schema = SCHEMA) -> Image:
    """A catalogue entry; its digest follows from its version."""
    return Image(
        name=f"onebaton/z:{version}",
        digest=f"sha256:{version}",
        version=version,
        schema=schema,
        platform="podman",
        base="mmdebstrap:bookworm",
        recipe_digest=f"sha256:recipe-{version}",
        built_at="2026-01-01T00:00:00Z",
        packer_version="1.6.6",
    )


def desired(
    size: int = 3,
    strategy: Strategy = "surge",
    *,
    of: Image | None = None,
    election_timeout_ms: int = NORMAL_MS,
    preferred_timeout_ms: int = STEERED_MS,
    cut: CutoverOptions | None = None,
) -> DesiredState:
    """A zone ``z`` of that size on 6.10.5."""
    return DesiredState(
        "z",
        size,
        strategy,
        of or image(),
        SLOTS,
        gates=Gates(),
        oned=OnedConfig(election_timeout_ms=election_timeout_ms),
        preferred_timeout_ms=preferred_timeout_ms,
        cut=cut or CutoverOptions(),
    )


def rehearsed(*losses: TableRow, **changes: object) -> RehearsalView:
    """A rehearsal of 6.10.0 → 7.0.2 that proved the held stand-by.

    :param losses: tables that lost rows.
    """
    found = RehearsalView(
        title="rehearsal",
        verdict="cut-over",
        version="7.0.2",
        image="onebaton/z:7.0.2",
        image_digest="sha256:7.0.2",
        from_schema="6.10.0",
        to_schema="7.0.0",
        log_index=4711,
        began_at=1_700_000_000.0,
        source="z-a2",
        node="z-b1",
        migrators=("shared/6.10.0_to_7.0.0.rb", "local/6.10.0_to_7.0.0.rb"),
        tables=losses,
        forecast_s=14.9,
        ahead_proven=True,
        forecast_ahead_s=2.6,
        kept_as="rehearsals/1.json",
    )
    return replace(found, **changes)


def lost(name: str, rows: int) -> TableRow:
    """A table that lost all its rows."""
    return TableRow(name, rows, 0, "lost rows")


def next_release(
    size: int = 3,
    strategy: Strategy = "surge",
    *losses: TableRow,
    method: Method = "auto",
    age_s: float = 3 * 3600.0,
    **changes: object,
) -> DesiredState:
    """The same zone on 7.0.2, which has another schema.

    :param age_s: of the rehearsal; ``losses`` and ``changes`` are those of :func:`rehearsed`.
    """
    cut = CutoverOptions(
        method=method, rehearsal=rehearsed(*losses, **changes), rehearsal_age_s=age_s
    )
    return desired(size, strategy, of=image("7.0.2", schema=NEXT_SCHEMA), cut=cut)
