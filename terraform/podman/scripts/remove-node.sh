#!/bin/sh
# Removes one instance of a node with its volumes; no error if it is gone already.
set -eu

podman=${PODMAN:-podman}

unit=
if [ -n "${HOST:-}" ]; then
    unit=$(grep -lsx "# onebaton.instance=$INSTANCE" /etc/systemd/system/onebaton-node-*.service) || true
fi
if [ -n "$unit" ]; then
    node=$(basename "${unit#*onebaton-node-}" .service)
    own=/etc/onebaton/nodes/$node
    [ ! -e "$own.sh" ] || bash "$own.sh" kill
    systemctl disable --quiet --now "${unit##*/}"
    systemctl reset-failed "${unit##*/}" 2>/dev/null || true
    rm -f "$own.sh" "$own.replaced" "$unit"
    systemctl daemon-reload
fi

"$podman" ps --all --quiet --no-trunc --filter "label=onebaton.instance=$INSTANCE" |
    while read -r container; do
        "$podman" rm --force --volumes --time 0 "$container"
    done
[ -n "${HOST:-}" ] || exit 0
"$podman" volume rm --force "onebaton-database-$INSTANCE"

# onebaton marks a node once its disks, images and logs are on the leader. If it could not reach
# the node, or files have arrived since, the volume has the only copy, and stays.
locate() { "$podman" volume inspect --format '{{ .Mountpoint }}' "onebaton-$1-$INSTANCE" 2>/dev/null; }
files=$(locate files) || files=/nonexistent
logs=$(locate logs) || logs=/nonexistent
set -- -type f
[ ! -e "$files/.onebaton-released" ] || set -- "$@" -cnewer "$files/.onebaton-released"
if [ -z "$(find "$logs" -maxdepth 1 -name '[0-9]*.log' "$@" -print -quit 2>/dev/null)" ]; then
    "$podman" volume rm --force "onebaton-logs-$INSTANCE"
fi
if [ -z "$(find "$files/datastores" -name '.*' -prune -o "$@" -print -quit 2>/dev/null)" ]; then
    "$podman" volume rm --force "onebaton-files-$INSTANCE"
fi
