#!/bin/sh
# Creates the database on the first front-end, lists all SERVERS (addresses) in the zone ZONE, and
# writes the result to DUMP. SESSION is oneadmin's name and password. oned is stopped afterwards.
set -eu
: "${SESSION:?}" "${ZONE:?}" "${SERVERS:?}" "${DUMP:?}"

as_oneadmin() { runuser -u oneadmin -- env HOME=/var/lib/one "$@" </dev/null; }

cd /
printf '%s\n' "$SESSION" >/var/lib/one/.one/one_auth
systemctl start opennebula.service
as_oneadmin onezone rename 0 "$ZONE"
number=0
for address in $SERVERS; do
    number=$((number + 1))
    as_oneadmin onezone server-add 0 --name "fe$number" --rpc "http://$address:2633/RPC2"
done
systemctl stop opennebula.service
as_oneadmin onedb backup --force "$DUMP"
