#!/bin/sh
# Removes one machine with its disks, if it exists. Selects by UUID, so a foreign machine with the
# same name stays.
set -eu

virsh() { command virsh --quiet --connect "$HOST" "$@"; }

if ! there=$(virsh list --all --uuid); then
    # An unreachable host that was removed from platform.hosts counts as permanently lost.
    case " ${KVM_HOSTS:-$HOST} " in *" $HOST "*) exit 1 ;; esac
    echo "$HOST is given up: nothing is removed there"
    exit 0
fi
if echo "$there" | grep -qx "$INSTANCE"; then
    virsh destroy "$INSTANCE" 2>/dev/null || true
    virsh undefine "$INSTANCE"
fi
virsh vol-list "$POOL" | while read -r volume _; do
    case $volume in
        "$NODE-$INSTANCE".*) virsh vol-delete --pool "$POOL" "$volume" ;;
    esac
done
