"""Digests of the settings that a plan was made with."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from onebaton.core.config.schema import ClusterConfig
from onebaton.core.state.store import digest_of

#: User and password in a URL. They are secrets, so they are left out.
_USER_AND_PASSWORD = re.compile(r"(?<=://)[^/@\s]*@")


def settings_of(config: ClusterConfig, directory: Path) -> dict[str, str]:
    """A digest of each value of the configuration by its dotted key, defaults included.

    Comments, order, layout and the file's absolute ``directory`` make no difference. Secrets are
    not read: only their sources count.
    """
    return {
        key: _digest(_portable(value, directory))
        for key, value in sorted(_values(config.model_dump(mode="json")))
    }


def changed_settings(planned: Mapping[str, str], now: Mapping[str, str]) -> tuple[str, ...]:
    """Keys whose values differ. The keys of a section count as unset without that section."""
    unset, keys = _digest(None), sorted({*planned, *now})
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
