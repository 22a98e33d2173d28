#!/bin/sh
# Makes the DATASTORES (ids) links into the shared storage, which is mounted at SHARED.
set -eu
: "${DATASTORES:?}" "${SHARED:?}"

for id in $DATASTORES; do
    install -d -o oneadmin -g oneadmin "$SHARED/$id"
    ln -s "$SHARED/$id" "/var/lib/one/datastores/$id"
done
