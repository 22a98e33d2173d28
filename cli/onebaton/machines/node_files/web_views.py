"""FireEdge's views, which OpenNebula 7.0 moved into a directory of their own.

``onecfg`` replaces them by the packaged ones, so they are merged like any other file instead.
"""

import re
from collections.abc import Collection

_SUNSTONE = "etc/one/fireedge/sunstone/"
_VIEWS = f"{_SUNSTONE}views/"
_OLD = re.compile(rf"{_SUNSTONE}((?!views/|profiles/|tabs/)[^/]+/[^/]+\.yaml|sunstone-views\.yaml)")


def place_in(image: Collection[str], name: str) -> str:
    """The path that a file has in the release of an image."""
    found = _OLD.fullmatch(name)
    if found is None or f"{_VIEWS}sunstone-views.yaml" not in image:
        return name
    return f"{_VIEWS}{found[1]}"
