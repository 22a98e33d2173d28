"""The package's regular expressions work on every supported Python."""

import re
from pathlib import Path

import onebaton

PACKAGE = Path(onebaton.__file__).parent
#: MariaDB runs the patterns of this file.
IN_SQL = PACKAGE / "maintenance/clone/scrub.py"


def test_no_group_is_repeated_possessively():
    """Before 3.11.5, as on Debian 12, such a group matches too much. ``(?>(?:…)*)`` does not."""
    found = [
        f"{path.relative_to(PACKAGE)}:{number}"
        for path in PACKAGE.rglob("*.py")
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if path != IN_SQL and re.search(r"(?<!\\)\)[*+?]\+", line)
    ]
    assert found == []
