"""What the repository puts into an image, as lines that are stored with it."""

import hashlib
import json
from collections.abc import Iterator

from onebaton.core.config.schema import ClusterConfig
from onebaton.machines.image import baked, provisioners
from onebaton.machines.image.recipe import read_custom_scripts


def list_inputs(config: ClusterConfig) -> tuple[str, ...]:
    """Unlike a recipe, this needs no network, and does not depend on the version of onebaton."""
    return tuple(sorted({*_list_inputs(config)}))


def _list_inputs(config: ClusterConfig) -> Iterator[str]:
    yield ": ".join(config.base_setting)
    yield from (f"image.packages: {name}" for name in config.image.packages)
    for name, content in read_custom_scripts(config.image).items():
        yield f"image.scripts: {name.removeprefix('scripts/')} ({_digest(content)})"
    for number, one in enumerate(config.image.provisioners):
        settings = json.dumps(one.settings, sort_keys=True).encode()
        yield f"image.provisioners[{number}]: {one.type} ({_digest(settings)})"
    for name, (content, mode) in provisioners.read_files(config.image.provisioners).items():
        yield f"image.provisioners: {name} ({mode:o}, {_digest(content)})"
    items = (*config.fates.baked, *(f"package:{name}" for name in config.fates.packages))
    yield from (f"inventory.baked: {item}" for item in items if not item.startswith("/"))
    for path, content, mode in baked.read_files(config.fates):
        yield f"inventory.baked: {path} ({mode:o}, {_digest(content)})"


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:12]
