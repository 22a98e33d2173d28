#!/bin/sh
# Prints the id of each running virtual machine and the process id of its QEMU, one per line.
set -eu

domains=$(virsh --connect qemu:///system list --state-running --name </dev/null)
for domain in $domains; do
    echo "${domain#one-} $(cat "/run/libvirt/qemu/$domain.pid")"
done
