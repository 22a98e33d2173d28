#!/bin/sh
# Prints the journal and the logs of OpenNebula and libvirt, without successful API calls.
set -u

journalctl --no-pager --output short-precise
for file in /var/log/one/* /var/log/libvirt/qemu/*; do
    [ -f "$file" ] || continue
    echo "==> $file <=="
    zcat -f "$file" | grep -avF '[ReM][D]'
done
exit 0
