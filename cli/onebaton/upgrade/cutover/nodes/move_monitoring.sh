# shellcheck shell=bash
# On a single front-end: restart the hypervisors' agents, so that they report to an address that the
# cut-over moves. Prints the name of each host on which that fails.
#
# The new leader would notice silent hosts only after minutes, and then install its own drivers,
# which may not run there. The old oned cannot give the agents another address without a restart.
: "${monitored_at:?}" "${database:?}"
source ../../../machines/node/drivers/agents.sh
source ../../../machines/node/database/sqlite.sh

[ "$(network MONITOR_ADDRESS)" != "$monitored_at" ] || exit 0
configure_agents "$monitored_at"
restart() { restart_agent 60 "$@" >/dev/null 2>&1 || echo "$3"; }
# Hosts that are on or disabled.
hosts=$(sql "$database" -e "SELECT oid, EXTRACTVALUE(body, '/HOST/IM_MAD'), name FROM host_pool
  WHERE state IN (1, 2, 4, 7) AND EXTRACTVALUE(body, '/HOST/IM_MAD') IN ('kvm', 'qemu', 'lxc')")
for_each_host restart <<< "$hosts"
