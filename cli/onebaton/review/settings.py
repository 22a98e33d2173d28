"""Digests of the settings that a plan was made with."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from onebaton.config.schema import RAISED_DEFAULTS, RETIRED_SETTINGS, ClusterConfig
from onebaton.state.store import digest_of

#: User and password in a URL. They are secrets, so they are left out.
_USER_AND_PASSWORD = re.compile(r"(?<=://)[^/@\s]*@")
#: Plans of earlier releases lack these settings, so they count only if they are on.
_LATER_SWITCHES = ("rollout.track_changes",)


def settings_of(config: ClusterConfig, directory: Path) -> dict[str, str]:
    """A digest of each value of the configuration by its dotted key, defaults included.

    Comments, order, layout and the file's absolute ``directory`` make no difference. Secrets are
    not read: only their sources count.
    """
    return {
        key: _digest(_portable(value, directory))
        for key, value in sorted(_values(config.model_dump(mode="json")))
        if value or key not in _LATER_SWITCHES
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


def _portable(value: object, directory: Path) -> object:
    if isinstance(value, Mapping):
        return {key: _portable(item, directory) for key, item in value.items()}
    if isinstance(value, list):
        return [_portable(item, directory) for item in value]
    if isinstance(value, str):
        return _USER_AND_PASSWORD.sub("", value.removeprefix(f"{directory}/"))
    return value
