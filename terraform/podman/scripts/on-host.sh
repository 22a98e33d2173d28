#!/bin/sh
# Runs a script of this module on HOST, or here if that is empty.
#
# PODMAN_SSH is ssh's command line up to the host, PODMAN_SHELL starts a root shell there, and
# PODMAN_HOSTS lists the configured hosts.
set -eu
[ -n "$HOST" ] || exec /bin/sh "$1"

status=0
{
    # In braces, nothing runs unless all has arrived.
    echo '{'
    for name in HOST CLUSTER NODE INSTANCE ADDRESS IMAGE IMAGE_DIGEST GENERATION MEMORY_MIB \
        AUTHORIZED_KEYS ARCHIVE PROGRAM RUNTIME OPTIONS; do
        printf "%s='%s'\n" $name "$(printenv $name | sed "s/'/'\\\\''/g")"
    done
    printf 'remove_instance() (\nINSTANCE=$1\n%s\n)\n' "$(cat scripts/remove-node.sh)"
    printf 'start_unit() {\n%s\n}\n' "$(cat scripts/start-unit.sh)"
    cat "$1"
    echo '} </dev/null'
} | eval "$PODMAN_SSH"' -o "HostKeyAlias=$HOST" -- "$HOST" "$PODMAN_SHELL"' || status=$?

# An unreachable host that was removed from platform.hosts counts as permanently lost.
case " $PODMAN_HOSTS " in *" $HOST "*) exit $status ;; esac
[ $status -eq 255 ] || exit $status
echo "$HOST is abandoned with its node"
