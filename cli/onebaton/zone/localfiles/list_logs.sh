# shellcheck shell=bash
# Print the names of the VMs' logs. What a rehearsal's oned has logged never happened to a VM.
[ ! -e /var/lib/onebaton/rehearsal ] || exit 0
find /var/log/one -maxdepth 1 -type f -regex '.*/[0-9]+\.log' -printf '%f\n'
