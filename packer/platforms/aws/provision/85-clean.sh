#!/bin/sh
# Removes what cloud-init and Packer left from the build instance.
set -eu

echo "## cleaning what is of AWS"
cloud-init clean --logs
# The bake's own ssh access.
for home in /root /home/*; do
    rm -f "$home/.ssh/authorized_keys"
done
# Packer keeps using its open connection; each node generates its own keys.
rm -f /etc/ssh/ssh_host_*
