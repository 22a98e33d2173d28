#!/bin/sh
# Removes one machine with its disks, snapshots and saved state, if it exists. Selects by UUID, so a
# foreign machine with the same name stays.
set -eu
. scripts/libvirt.sh

if ! there=$(virsh list --all --uuid); then
    # An unreachable host that was removed from platform.hosts counts as permanently lost.
    case " ${KVM_HOSTS:-$HOST} " in *" $HOST "*) exit 1 ;; esac
    echo "$HOST is abandoned. If it returns, remove the machine there: virsh undefine $INSTANCE"
    exit 0
fi
if echo "$there" | grep -qx "$INSTANCE"; then
    virsh destroy "$INSTANCE" 2>/dev/null || true
    # Undefining a machine that still runs would hide it, and leave it running.
    running=$(virsh list --uuid)
    if echo "$running" | grep -qx "$INSTANCE"; then
        echo "$NODE on $HOST cannot be stopped" >&2
        exit 1
    fi
    virsh undefine --managed-save --snapshots-metadata --checkpoints-metadata "$INSTANCE"
fi
open_pool
# The overlays of external snapshots are named after the disk, and are no volumes until now.
retry virsh pool-refresh "$POOL"
volumes=$(virsh vol-list "$POOL")
echo "$volumes" | sed -n "s/^ *\($NODE-$INSTANCE\.[^/]*[^/ ]\)  *\/.*/\1/p" | while read -r volume; do
    retry virsh vol-delete --pool "$POOL" "$volume"
done
