# shellcheck shell=bash
# Remove what only the cut-over needed; a released oned keeps running. Exits with 87, unchanged, if
# oned is still held.
: "${user:?}" "${warm:?}" "${notes:?}" "${batch:?}"
source held.sh
source databases.sh

if [ -e "$drop_in" ] || is_fenced; then exit 87; fi
forget_held
# These files exist as long as the databases do.
if [ ! -e /var/lib/onebaton/ahead.seed ] && [ ! -e /var/lib/onebaton/ahead ]; then exit 0; fi
drop_databases "$user" "$warm" "$notes" "$batch"
rm -f /var/lib/onebaton/ahead /var/lib/onebaton/ahead.seed
sync /var/lib/onebaton
