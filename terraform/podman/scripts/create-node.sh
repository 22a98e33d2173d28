#!/bin/sh
# Boots one node. Safe to rerun after an interruption: it first removes an earlier run's leftovers,
# and cleans up after itself on failure. For a HOST, on-host.sh provides two functions.
set -eu

podman=${PODMAN:-podman}

remove_container() {
    if [ -n "${HOST:-}" ]; then
        remove_instance "$("$podman" container inspect \
            --format '{{ index .Config.Labels "onebaton.instance" }}' "$1")"
    else
        "$podman" rm --force --volumes --time 0 "$1"
    fi >/dev/null
}

if "$podman" container exists "$NODE"; then
    owner=$("$podman" container inspect \
        --format '{{ index .Config.Labels "onebaton.cluster" }}' "$NODE")
    if [ "$owner" != "$CLUSTER" ]; then
        echo "a container named $NODE exists and is not this cluster's" >&2
        exit 1
    fi
    remove_container "$NODE"
fi

# A name can be moved to other content; the digest identifies the content. It is either
# the image's id or its manifest's digest.
image=$IMAGE
[ -z "${HOST:-}" ] || image=$IMAGE_DIGEST
found=$("$podman" image inspect --format '{{ .Id }} {{ .Digest }}' "$image")
case " sha256:$found " in
    *" $IMAGE_DIGEST "*) ;;
    *)
        echo "the image $IMAGE is not $IMAGE_DIGEST but sha256:$found" >&2
        exit 1
        ;;
esac

# A `podman create` that was killed leaves storage without labels, which keeps the name.
if "$podman" ps --all --external --no-trunc --format '{{ .Names }} {{ .State }} {{ .ImageID }}' |
    grep -qixF "$NODE storage ${found%% *}"; then
    "$podman" rm --force "$NODE" >/dev/null
fi

# crun 0.17 forbids system calls that are newer than podman's seccomp profile, instead of calling them
# unknown. Debian 13's tar uses one, fchmodat2, and then cannot unpack a directory.
try_runtime() {
    "$podman" "$@" run --rm --pull never --network none --entrypoint sh "$image" -c \
        'cd /tmp && mkdir -m 755 trial && tar -cf trial.tar trial && rmdir trial && tar -xf trial.tar'
}
runtime=
if ! said=$(try_runtime 2>&1); then
    runtime=--runtime=runc
    if ! try_runtime $runtime >/dev/null 2>&1; then
        remedy=
        case $said in
            *"tar: "*"Operation not permitted"*)
                command -v runc >/dev/null || remedy=": install the package runc"
                ;;
        esac
        echo "$said" >&2
        echo "the image does not work in podman's container runtime$remedy" >&2
        exit 1
    fi
fi

files=$(mktemp -d)
made=
finish() {
    status=$?
    rm -rf "$files"
    if [ "$status" -ne 0 ] && [ -n "$made" ]; then
        remove_container "$made" || true
    fi
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# A clone gets the lowest priority: production may run on this machine too.
shares=
if [ -n "${GATEWAY:-}" ]; then
    shares=--cpu-shares=64
fi

memory=
if [ "${MEMORY_MIB:-0}" -gt 0 ]; then
    memory="--memory=${MEMORY_MIB}m"
fi

if [ -n "${HOST:-}" ]; then
    set --
    # Without volumes, podman would keep the journal and /tmp in memory.
    for volume in database:/var/lib/mysql files:/var/lib/one logs:/var/log/one \
        journal:/var/log/journal tmp:/tmp; do
        case $OPTIONS in *":${volume#*:}:"*) continue ;; esac
        set -- "$@" "--volume=onebaton-${volume%:*}-$INSTANCE:${volume#*:}"
    done
    # podman wants the sources to exist now; the unit mounts them at each start.
    mkdir -p "$RUNTIME"
    touch "$RUNTIME/net"
    while IFS= read -r option; do
        set -- "$@" "$option"
        value=${option#*=}
        case $option in --volume=*) mkdir -p "${value%%:*}" ;; esac
    done <<OPTIONS
$OPTIONS
OPTIONS
else
    # The settings of the image's sysctl.d, which a container may not write itself.
    set -- --network "$NETWORK" --ip "$ADDRESS" \
        --sysctl net.ipv4.tcp_syn_retries=1 --sysctl net.ipv4.tcp_retries2=6
fi
while IFS= read -r volume; do
    [ -z "$volume" ] || set -- "$@" --volume "$volume"
done <<VOLUMES
${VOLUMES:-}
VOLUMES

# NET_ADMIN and NET_RAW are for the hook that takes the virtual address and announces it.
# shellcheck disable=SC2086 # no argument at all without a limit
made=$("$podman" $runtime create --pull never --name "$NODE" --hostname "$NODE" \
    --systemd always --cap-add NET_ADMIN,NET_RAW --restart no $memory $shares "$@" \
    --label "onebaton.cluster=$CLUSTER" \
    --label "onebaton.node=$NODE" \
    --label "onebaton.instance=$INSTANCE" \
    --label "onebaton.address=$ADDRESS" \
    --label "onebaton.generation=$GENERATION" \
    --label "onebaton.image=$IMAGE" \
    --label "onebaton.image-digest=$IMAGE_DIGEST" \
    "$image" /sbin/init)

# Copied, not mounted: the node depends on no directory of this machine.
umask 022
mkdir "$files/onebaton"
printf 'NODE_NAME=%s\n' "$NODE" >"$files/onebaton/first-boot.env"
printf '%s\n' "$AUTHORIZED_KEYS" >"$files/onebaton/authorized_keys"
"$podman" cp "$files/onebaton" "$made:/etc/"
[ -z "${ARCHIVE:-}" ] || echo "$ARCHIVE" | base64 -d | "$podman" cp - "$made:/"

if [ -n "${HOST:-}" ]; then
    printf '127.0.0.1\tlocalhost\n::1\tlocalhost\n%s\t%s\n' "$ADDRESS" "$NODE" >"$files/hosts"
    "$podman" cp "$files/hosts" "$made:/etc/"
    start_unit
else
    "$podman" start "$made" >/dev/null
fi

# An internal network's bridge may have no address, so this machine takes the gateway's to reach the
# nodes. They have no route through it, and even with one this machine would forward nothing.
if [ -n "${GATEWAY:-}" ]; then
    bridge=$("$podman" network inspect --format '{{ .NetworkInterface }}' "$NETWORK")
    echo 0 2>/dev/null >"/proc/sys/net/ipv4/conf/$bridge/forwarding" || true
    has_address() {
        [ -n "$(ip -4 -o address show dev "$bridge" to "${GATEWAY%/*}/32")" ]
    }
    # Another node may be created at the same time.
    has_address || ip address add "$GATEWAY" dev "$bridge" 2>/dev/null || has_address
fi

echo "container $made"
