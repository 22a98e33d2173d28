#!/bin/sh
# Fills LENGTH bytes of DISK, from OFFSET on, with BYTE. If the running DOMAIN has that disk, its
# QEMU writes, as it does for a guest.
set -eu
: "${DISK:?}" "${OFFSET:?}" "${LENGTH:?}" "${BYTE:?}" "${DOMAIN?}"

write="write -P $BYTE $OFFSET $LENGTH"
if [ -z "$DOMAIN" ]; then
    case $DISK in rbd:*) format=raw ;; *) format=qcow2 ;; esac
    exec qemu-io -f "$format" -c "$write" "$DISK" </dev/null
fi
for command in "$write" flush; do
    virsh.real qemu-monitor-command --hmp "$DOMAIN" \
        "qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend \"$command\"" </dev/null
done
