#!/bin/sh
# What inventory.baked of cluster.yaml names: packages, users, files and units.
set -eu
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8

echo "## the baked part of the inventory"
mkdir /opt/onebaton-bake/inventory
cd /opt/onebaton-bake/inventory
tar -x -f ../inventory.tar
# Lets a plan detect whether the image matches cluster.yaml.
mkdir -p /usr/share/onebaton
sha256sum <../inventory.tar | cut -d ' ' -f 1 >/usr/share/onebaton/inventory.sha256

xargs -r -d '\n' apt-get install -q -y --no-install-recommends <package
while IFS= read -r user; do
    getent passwd "$user" >/dev/null || useradd --create-home --shell /bin/bash "$user"
done <user
if [ -d root ]; then
    (cd root && find . -type f -exec sh -c \
        'for file; do install -D -m "$(stat -c %a "$file")" "$file" "/${file#./}"; done' sh {} +)
fi
xargs -r -d '\n' rm -f -- <removed
if [ -d root/usr/local/share/ca-certificates ]; then
    update-ca-certificates
fi
xargs -r -d '\n' systemctl disable -- <disabled
while IFS= read -r unit; do
    # A unit whose file is carried is enabled on the node, when that file has arrived.
    systemctl enable -- "$unit" || echo "## $unit is not in the image: its file has to be carried"
done <unit
