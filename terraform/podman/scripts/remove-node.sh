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
[ -z "${HOST:-}" ] || "$podman" volume rm --force "onebaton-database-$INSTANCE"
