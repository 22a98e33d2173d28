#!/bin/sh
# Names the zone ZONE and lists all SERVERS (addresses) in it, on a running server without Raft.
# Then stops that server, and writes its database to DUMP.
set -eu
: "${ZONE:?}" "${SERVERS:?}" "${DUMP:?}"

as_oneadmin() { runuser -u oneadmin -- env HOME=/var/lib/one "$@" </dev/null; }

cd /
as_oneadmin onezone rename 0 "$ZONE"
number=0
for address in $SERVERS; do
    number=$((number + 1))
    as_oneadmin onezone server-add 0 --name "fe$number" --rpc "http://$address:2633/RPC2"
done
systemctl stop opennebula.service
as_oneadmin onedb backup --force "$DUMP"
