#!/bin/bash
# Makes a container image of a disk's root partition.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/root"
qemu-img convert -O raw "$DISK" "$work/raw"
sector=$(/usr/sbin/sfdisk --json "$work/raw" | jq '.partitiontable.partitions[-1].start')
# In a mount namespace of its own, so that the mount ends with tar, also if that is killed.
unshare --mount sh -eu -s "$work" "$((sector * 512))" <<'END' | podman import --quiet - "$IMAGE"
mount -o "ro,loop,offset=$2" "$1/raw" "$1/root"
tar --create --numeric-owner --directory "$1/root" .
END
