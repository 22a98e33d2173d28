"""The messages of OpenNebula's VM, datastore and marketplace drivers, from 6.8.0 to 7.4.0.

Two patch releases have added one. Its results would not be handed over, so drivers with another
message are not kept at a leader change.
"""

from collections.abc import Iterable

_KNOWN = """
    ATTACHDISK ATTACHNIC BACKUP BACKUPCANCEL CANCEL CLEANUP CLONE CP DELETE DEPLOY DETACHDISK
    DETACHNIC DISKSNAPSHOTCREATE EXEC EXEC_CANCEL IMPORT INCREMENT_FLATTEN LOG MIGRATE MKFS MONITOR
    POLL REBOOT RESET RESIZE RESIZEDISK RESTORE RM SAVE SHUTDOWN SNAPSHOTCREATE SNAPSHOTDELETE
    SNAPSHOTREVERT SNAP_DELETE SNAP_FLATTEN SNAP_REVERT STAT UPDATECONF UPDATENIC UPDATESG
"""


def name_unknown(messages: Iterable[str]) -> str:
    """Name the messages of ``image/driver_messages.sh`` that onebaton does not know."""
    return ", ".join(sorted({*messages} - {*_KNOWN.split()}))
