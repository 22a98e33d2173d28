# shellcheck shell=bash
# Print a line with the virtual IPs that this machine has, and then one_auth.
: "${vips:?}"
source ../../machines/node/service/unit.sh

held_vips | paste -s -d ' '
cat /var/lib/one/.one/one_auth
