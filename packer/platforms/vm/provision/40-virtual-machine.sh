#!/bin/sh
# Additional boot units of a virtual machine.
set -eu

echo "## first boot of a virtual machine"
systemctl enable onebaton-seed.service onebaton-shares.service onebaton-grow-root.service \
    onebaton-address.service systemd-networkd.service
# It would delay the boot, waiting for unconfigured addresses.
systemctl disable systemd-networkd-wait-online.service
# cloud-init has nothing to do in these.
systemctl mask cloud-config.service cloud-final.service
# These look for logical volumes, and there are none.
systemctl mask e2scrub_reap.service e2scrub_all.timer
