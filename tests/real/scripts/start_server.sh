#!/bin/sh
# Starts oned as the zone's server SERVER_ID.
set -eu
: "${SERVER_ID:?}"

sed -i -E "s/^( *SERVER_ID *= *)-1/\1$SERVER_ID/" /etc/one/oned.conf
systemctl enable --quiet --now opennebula.service
