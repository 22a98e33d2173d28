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
    if order=$(grep -lsx "# onebaton.instance=$INSTANCE" /etc/systemd/system/libpod-*.scope.d/onebaton.conf); then
        rm -r "${order%/*}"
    fi
    systemctl daemon-reload
fi

"$podman" ps --all --quiet --no-trunc --filter "label=onebaton.instance=$INSTANCE" |
    while read -r container; do
        "$podman" stop --time 0 "$container" >/dev/null || true
        "$podman" rm --force --volumes "$container"
    done
[ -n "${HOST:-}" ] || exit 0
remove_volume() {
    ! "$podman" volume exists "onebaton-$1-$INSTANCE" || "$podman" volume rm --force "onebaton-$1-$INSTANCE"
}
for kind in database journal tmp; do remove_volume $kind; done

# onebaton marks a node once its disks, images and logs are on the leader. If it could not reach
# the node, or files have arrived since, the volume has the only copy, and stays.
locate() { "$podman" volume inspect --format '{{ .Mountpoint }}' "onebaton-$1-$INSTANCE" 2>/dev/null; }
files=$(locate files) || files=/nonexistent
logs=$(locate logs) || logs=/nonexistent
set -- -type f
[ ! -e "$files/.onebaton-released" ] || set -- "$@" -cnewer "$files/.onebaton-released"
if [ -z "$(find "$logs" -maxdepth 1 -name '[0-9]*.log' "$@" -print -quit 2>/dev/null)" ]; then
    remove_volume logs
fi
if [ -z "$(find "$files/datastores" "$files"/datastores/*/.onebaton/copies "$files"/datastores/*/.onebaton/spare \
    -name '.*' -prune -o "$@" -print -quit 2>/dev/null)" ]; then
    remove_volume files
fi
