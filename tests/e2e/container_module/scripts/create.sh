#!/bin/sh
# Boots a machine, with its first-boot data where cloud-init's data source NoCloud looks for it.
set -eu

files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
seed=$files/cloud/seed/nocloud
mkdir -p "$seed"
printf 'instance-id: %s\n' "$INSTANCE" >"$seed/meta-data"
printf '%s' "$USER_DATA" >"$seed/user-data"
printf '%s' "$NETWORK_DATA" >"$seed/network-config"

podman create --replace --pull never --name "$NODE" --hostname "$NODE" \
    --network "$CLUSTER" --ip "${ADDRESS%/*}" --systemd always --cap-add AUDIT_CONTROL,NET_ADMIN,NET_RAW \
    --label "onebaton.cluster=$CLUSTER" --label "instance=$INSTANCE" "$IMAGE" /sbin/init
podman cp "$files/cloud" "$NODE:/var/lib/"
podman start "$NODE"
