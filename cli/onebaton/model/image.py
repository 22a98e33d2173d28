"""Images, and the database schema that each needs."""

from __future__ import annotations

import re
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Schema:
    """Database versions that ``oned`` compares as strings (``onedb version``)."""

    shared: str
    local: str

    def __str__(self) -> str:
        return self.shared if self.shared == self.local else f"{self.shared}/{self.local}"


#: The schema of an image before its ``oned`` was asked for it.
UNKNOWN_SCHEMA = Schema("", "")


@dataclass(frozen=True, slots=True)
class Image:
    """One entry of the image catalogue.

    :param name: a container image's tag or an AMI's name; each bake gives a new one.
    :param digest: identifies the content: ``sha256:…``, or an AMI's id.
    :param schema: which its ``oned`` requires; ``UNKNOWN_SCHEMA`` until it was booted and asked.
    :param built_at: ISO 8601, UTC.
    """

    name: str
    digest: str
    version: str
    schema: Schema
    platform: str
    base: str
    recipe_digest: str
    built_at: str
    packer_version: str

    @property
    def short(self) -> str:
        return short_name(self.name)


#: How the name of a baked image ends: its version, when and by which recipe it was baked, its id.
_BAKED = re.compile(r"(\d+(?:\.\d+)+)-\d{14}-[0-9a-f]{12}-([0-9a-f]{4})(?:\.qcow2)?$")


def short_name(image: str) -> str:
    """The name of an image as people see and type it: version and id, e.g. ``6.10.5-9f3a``.

    A name that the owner of an image gave stays as it is.
    """
    baked = _BAKED.search(image)
    return "-".join(baked.groups()) if baked is not None else image
