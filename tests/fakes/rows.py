"""Rows of OpenNebula's database, written by their bodies."""

from onebaton.core.series.downgrade.rows import Row


def row(table: str, body: str, oid: int = 7, **columns: object) -> Row:
    values = {"oid": oid, "body": f"<R>{body}</R>", **columns}
    return Row(table, {name: str(value).encode() for name, value in values.items()})


class Rows:
    """The new database, for a conversion."""

    def __init__(self, *rows: Row) -> None:
        self._rows = rows

    def read(self, table: str, oid: int) -> Row | None:
        return next((one for one in self.search(table, "") if one.id == str(oid)), None)

    def search(self, table: str, text: str) -> list[Row]:
        return [one for one in self._rows if one.table == table and text in one.text("body")]
