#!/bin/sh
# Prints the SHA-256 of what a guest reads from DISK, or the reason why oneadmin cannot read it.
set -eu
: "${DISK:?}"

raw=$(mktemp)
trap 'rm -f "$raw"' EXIT
chown oneadmin: "$raw"
if setpriv --reuid oneadmin --regid oneadmin --init-groups \
    qemu-img convert --force-share -O raw "$DISK" "$raw" 2>&1 </dev/null; then
    sha256sum <"$raw" | cut -d ' ' -f 1
fi
