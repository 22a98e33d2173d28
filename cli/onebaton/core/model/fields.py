"""Metadata for the fields of records that commands print."""

#: Of a field that ``--json`` leaves out.
NOT_IN_JSON = {"json": False}
