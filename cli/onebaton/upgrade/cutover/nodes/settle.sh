# shellcheck shell=bash
# Remove what only the cut-over needed; a released oned keeps running.
: "${user:?}" "${replica:?}" "${change_log:?}" "${batch:?}"
source held.sh
source ../../../machines/node/migration/databases.sh

if [ -e "$drop_in" ] || is_fenced; then
  refuse still-held "oned is held on {host}: its safeguards are not removed while it runs" \
    "Run the same command again to resume."
fi
forget_held
# These files exist as long as the databases do.
if [ ! -e /var/lib/onebaton/ahead.seed ] && [ ! -e /var/lib/onebaton/ahead ]; then exit 0; fi
drop_databases "$user" "$replica" "$change_log" "$batch"
rm -f /var/lib/onebaton/ahead /var/lib/onebaton/ahead.seed
sync /var/lib/onebaton
