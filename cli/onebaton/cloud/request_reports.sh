# shellcheck shell=bash
# On a new leader: make hosts without VMs report now. Reads the names of the silent hosts.
#
# Such a host reports only every 2 minutes, and when its agent starts. `onehost forceupdate` would
# also install this release's drivers, which may not run there. The caller waits for the reports, so
# a failure here needs no message.
: "${database:?}"
source ../node/drivers/agents.sh
source ../node/database/sqlite.sh

declare -A is_silent
while IFS= read -r name; do is_silent[$name]=yes; done

request_report() {
  [ -n "${is_silent[$3]-}" ] || return 0
  # An agent that could not be started again from here is left running.
  as_oneadmin 15 ssh -n "${ssh_options[@]}" -- "$3" "test -x ${drivers@Q}/im/run_monitord_client" &&
    restart_agent 60 "$@"
} &>/dev/null

configure_agents "$(network MONITOR_ADDRESS)"
hosts=$(sql "$database" -e "SELECT oid, EXTRACTVALUE(body, '/HOST/IM_MAD'), name FROM host_pool
  WHERE state IN (1, 2) AND EXTRACTVALUE(body, '/HOST/IM_MAD') IN ('kvm', 'qemu', 'lxc')
  AND EXTRACTVALUE(body, '/HOST/HOST_SHARE/RUNNING_VMS') = '0'")
for_each_host request_report <<< "$hosts"
