#!/bin/sh
# host-key.sh INSTANCE: prints a machine's public ssh host key; nothing before it has one.
set -eu
machine=$(podman ps --quiet --filter "label=instance=$1")
podman exec "$machine" find /etc/ssh -name ssh_host_ed25519_key.pub -exec cat {} +
