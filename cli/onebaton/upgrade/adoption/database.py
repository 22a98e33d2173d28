"""What a front-end's MariaDB has besides the zone's database and ``oned``'s account."""

from collections.abc import Iterator

from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Scan


def find_items(scan: Scan) -> Iterator[Item]:
    for name in scan.names("database-user"):
        doubt = "it is not taken over: let jobs use `onedb backup`, or log in as root by the socket"
        yield Item(f"database-user:{name}", "account of MariaDB", "dropped", doubt)
    for name in scan.names("database"):
        doubt = "it is not taken over: move it to another server"
        yield Item(f"database:{name}", "database in MariaDB", "dropped", doubt)
