"""Migrations of what earlier versions of onebaton have stored. Each runs when the data is read.

A field that is newer than the data needs none: it has a default.
"""

from typing import Annotated, Literal

from pydantic import BeforeValidator


def _rename_method(method: object) -> object:
    """Until 0.5.0, the offline migration was called ``plain``."""
    return "offline" if method == "plain" else method


#: How a cut-over migrates the database, in records, reports and plans.
MethodName = Annotated[Literal["stand-by", "offline"], BeforeValidator(_rename_method)]
MethodChoice = Annotated[Literal["auto", "stand-by", "offline"], BeforeValidator(_rename_method)]


def migrate_clone_settings(settings: dict[str, object]) -> None:
    """A clone's ``cluster.yaml`` has every setting of the version that created it."""
    if not isinstance(rollout := settings.get("rollout"), dict):
        return
    rollout["cut"] = _rename_method(rollout.get("cut", "auto"))
    if isinstance(gates := rollout.get("gates"), dict):
        gates.pop("expected_seed_s", None)
