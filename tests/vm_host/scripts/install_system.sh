#!/bin/sh
# Installs a Debian 13 server with podman, AppArmor, ufw and NFS into the directory TREE.
set -eu
: "${TREE:?}"

rm -rf "$TREE.new"
mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io \
    --include=linux-image-cloud-amd64,systemd-sysv,udev,dbus,openssh-server,sudo,procps \
    --include=iproute2,iputils-arping,nftables,ufw,apparmor,podman,crun,nfs-kernel-server \
    trixie "$TREE.new"
# Emulated, the profiles of desktop programs take minutes to load. podman loads its own.
find "$TREE.new/etc/apparmor.d" -maxdepth 1 -type f ! -name podman ! -name crun -delete
mv "$TREE.new" "$TREE"
