"""OpenNebula 6.8."""

from onebaton.core.series.model import Misfit, Series

SERIES = Series(
    "6.8",
    compared="6.8.3",
    messages="""
        ATTACHDISK ATTACHNIC BACKUP BACKUPCANCEL CANCEL CLEANUP CLONE CP DELETE DEPLOY DETACHDISK
        DETACHNIC DISKSNAPSHOTCREATE IMPORT INCREMENT_FLATTEN LOG MIGRATE MKFS MONITOR POLL REBOOT
        RESET RESIZE RESIZEDISK RESTORE RM SAVE SHUTDOWN SNAPSHOTCREATE SNAPSHOTDELETE
        SNAPSHOTREVERT SNAP_DELETE SNAP_FLATTEN SNAP_REVERT STAT UPDATECONF UPDATENIC UPDATESG
    """,
    misfits=(
        # The running quotas become wrong.
        Misfit("6.8.1", "EPILOG_(STOP|UNDEPLOY)", is_mutual=True),
        # Only the later releases adjust the size and the quota.
        Misfit("6.8.3", "DISK_SNAPSHOT_REVERT_POWEROFF", is_mutual=True),
        Misfit("6.8.3", "LOCKED.*", ("snapshot",), is_mutual=True),
    ),
)
