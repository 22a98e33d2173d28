"""What the files of a front-end say about its web interfaces."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from onebaton.core.config.yaml_file import Pairs, Tree, read_tree
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.files import Files, read_files

_SUNSTONE_CONF, _FIREEDGE_CONF = "etc/one/sunstone-server.conf", "etc/one/fireedge-server.conf"
_SUNSTONE_VIEWS, _FIREEDGE_VIEWS = "etc/one/sunstone-views", "etc/one/fireedge/sunstone"
_ASSIGNMENTS = "sunstone-views.yaml"
#: An edited configuration file outlives its package on new nodes, but this program does not.
_SUNSTONE_SERVER = "usr/lib/one/sunstone/sunstone-server.rb"


@dataclass(frozen=True, slots=True)
class Interface:
    """The Ruby Sunstone or FireEdge.

    :param login: its setting ``auth``.
    :param views: the switches of each view, by their paths. The Ruby Sunstone's are not read.
    :param assigned: the views that ``sunstone-views.yaml`` gives, by paths such as ``groups/NAME``.
    """

    login: str = "opennebula"
    views: Mapping[str, Mapping[str, bool]] = field(default_factory=dict)
    assigned: Mapping[str, Sequence[str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class WebFiles:
    """An interface that is not installed is ``None``."""

    sunstone: Interface | None
    fireedge: Interface | None


def read_web_files(ssh: Ssh, host: SshTarget) -> WebFiles:
    paths = _SUNSTONE_SERVER, _SUNSTONE_CONF, f"etc/one/{_ASSIGNMENTS}", _SUNSTONE_VIEWS
    paths_text = " ".join((*paths, _FIREEDGE_CONF, _FIREEDGE_VIEWS))
    script = f"cd /; tar -c -f - --dereference --ignore-failed-read {paths_text}"
    archive = read_archive(ssh, host, script=script, what="reading the web interface's views")
    return parse_web_files(read_files(archive))


def parse_web_files(files: Files) -> WebFiles:
    return WebFiles(_parse_sunstone(files), _parse_fireedge(files))


def _parse_sunstone(files: Files) -> Interface | None:
    if _SUNSTONE_SERVER not in files:
        return None
    settings = _read_settings(files, _SUNSTONE_CONF)
    mode = settings.get(":mode", ["mixed"])[-1]
    pattern = rf"{_SUNSTONE_VIEWS}/{re.escape(mode)}/([^/]+)\.yaml"
    return Interface(
        settings.get(":auth", ["opennebula"])[0],
        {found[1]: {} for name in files if (found := re.fullmatch(pattern, name))},
        _read_values(files, f"etc/one/{_ASSIGNMENTS}"),
    )


def _parse_fireedge(files: Files) -> Interface | None:
    places = (f"{_FIREEDGE_VIEWS}/views", _FIREEDGE_VIEWS)
    if (place := next((one for one in places if f"{one}/{_ASSIGNMENTS}" in files), None)) is None:
        return None
    views: dict[str, dict[str, bool]] = {}
    for name in files:
        if found := re.fullmatch(rf"{place}/([^/]+)/[^/]+\.yaml", name):
            values = _read_values(files, name)
            for resource in values.pop("resource_name", ()):
                switches = {f"{resource}/{path}": own == ["true"] for path, own in values.items()}
                views.setdefault(found[1], {}).update(switches)
    login = _read_settings(files, _FIREEDGE_CONF).get("auth", ["opennebula"])[0]
    return Interface(login, views, _read_values(files, f"{place}/{_ASSIGNMENTS}"))


def _read_settings(files: Files, name: str) -> Mapping[str, list[str]]:
    """Raises an error for an invalid file, because its login would be unknown."""
    if name in files and read_tree(files[name].text) is None:
        raise StepFailedError(
            f"/{name} is not valid YAML, so it is unknown how users log in",
            resolution="Correct the file, then run the same command again.",
        )
    return _read_values(files, name)


def _read_values(files: Files, name: str) -> dict[str, list[str]]:
    """The values of a YAML file by their paths. A file that is absent or invalid has none."""
    tree = read_tree(files[name].text) if name in files else None
    return grouped(("/".join(path), value) for path, value in _walk(tree or Pairs(), ()))


def _walk(tree: Tree, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], str]]:
    if isinstance(tree, Pairs):
        for key, value in tree:
            yield from _walk(value, (*path, key))
    elif isinstance(tree, str):
        yield path, tree
    else:
        for item in tree:
            yield from _walk(item, path)
