# shellcheck shell=bash
# Print exit status and output of the installed onedb version, for the database of oned.conf.

cd /var/lib/one || exit
status=0
said=$(runuser -u oneadmin -- env HOME=/var/lib/one onedb version </dev/null 2>&1) || status=$?
printf '%s\n%s\n' "$status" "$said"
