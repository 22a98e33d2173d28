#!/bin/sh
# Additional boot units of an AWS node.
set -eu

echo "## first boot on AWS"
systemctl enable onebaton-data-disk.service
rm -f /etc/cloud/cloud-init.disabled
