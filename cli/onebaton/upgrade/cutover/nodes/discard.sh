# shellcheck shell=bash
# Stop and mask oned, and remove the node's database and the cut-over's leftovers, the fence last.
: "${vips:?}" "${user:?}" "${database:?}" "${replica:?}" "${change_log:?}" "${batch:?}"
source held.sh
source ../../../machines/node/migration/databases.sh
source ../../../machines/node/service/decision.sh

mask_unit
end_at_once
abort_cut
# A migrator that hangs would keep the run waiting, long after the cut-over was rolled back.
kill_matching -u oneadmin -f '/onedb upgrade '
drop_databases "$user" "$replica" "$change_log" "$batch"
# The user keeps its permissions on this database, as they belong to the node's configuration.
end_work "$database"
sql -e "DROP DATABASE IF EXISTS \`$database\`"
rm -f /var/lib/onebaton/{ahead,ahead.seed,parked}
sync /var/lib/onebaton
free_unit
systemctl daemon-reload
forget_held
lower_fence
