#!/bin/sh
# Sets the name and password (SESSION) with which the first start of oned creates oneadmin.
set -eu
: "${SESSION:?}"

printf '%s\n' "$SESSION" >/var/lib/one/.one/one_auth
