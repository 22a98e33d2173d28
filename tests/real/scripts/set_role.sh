#!/bin/sh
# Sets a front-end's MODE in a federation, its ZONE_ID, and the endpoint of the MASTER.
set -eu
: "${MODE:?}" "${ZONE_ID:?}" "${MASTER:?}"

sed -i -E -e "s/^( *MODE *= *)\"STANDALONE\"/\1\"$MODE\"/" -e "s/^( *ZONE_ID *= *)0/\1$ZONE_ID/" \
    -e "s|^( *MASTER_ONED *= *)\"\"|\1\"$MASTER\"|" /etc/one/oned.conf
