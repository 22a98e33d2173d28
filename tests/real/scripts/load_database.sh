#!/bin/sh
# Loads DUMP, the first front-end's database, on another front-end.
set -eu
: "${DUMP:?}"

cd /
runuser -u oneadmin -- env HOME=/var/lib/one onedb restore --force "$DUMP" </dev/null
