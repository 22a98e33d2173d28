"""Images, and the database schema that each needs."""

import re
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Schema:
    """Database versions that ``oned`` compares as strings (``onedb version``)."""

    shared: str
    local: str

    def __str__(self) -> str:
        return self.shared if self.shared == self.local else f"{self.shared}/{self.local}"


#: The schema of an image that has not been booted yet.
UNKNOWN_SCHEMA = Schema("", "")


@dataclass(frozen=True, slots=True)
class Image:
    """An image catalogue entry; ``built_at`` is ISO 8601, in UTC.

    :param name: a container image's tag or an AMI's name; unique to each bake.
    :param digest: identifies the content: ``sha256:…``, or an AMI's id.
    :param registry: its reference by digest in an OCI registry; empty if it was not pushed.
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
    registry: str = ""

    @property
    def short(self) -> str:
        return short_name(self.name)


#: The end of a baked image's name: version, bake time, recipe digest and id.
_BAKED = re.compile(r"(\d+(?:\.\d+)+)-\d{14}-[0-9a-f]{12}-([0-9a-f]{4})(?:\.qcow2)?$")


def short_name(image: str) -> str:
    """The display name of an image, e.g. ``6.10.5-9f3a``; a custom name is returned unchanged."""
    baked = _BAKED.search(image)
    return "-".join(baked.groups()) if baked is not None else image
