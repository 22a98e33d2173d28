# shellcheck shell=bash
# Remove a spool whose spooler has ended, and the link that a reboot has left.
: "${id:?}"

rm -r -f "/var/lib/onebaton/drivers/$id"
find /var/lib/one/.one -maxdepth 1 -lname '/run/onebaton-relay/*' -xtype l -delete
