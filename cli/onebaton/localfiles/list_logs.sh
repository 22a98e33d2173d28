# shellcheck shell=bash
# Print the names of the VMs' logs.
find /var/log/one -maxdepth 1 -type f -regex '.*/[0-9]+\.log' -printf '%f\n'
