# shellcheck shell=bash
# On a new leader: make hosts report now, instead of within minutes. Reads the names of the silent hosts.
#
# If send_report.rb cannot, the agent of a host without VMs is restarted. With VMs, a restart could
# lose a change of their state. `onehost forceupdate` would also install this release's drivers, which
# may not run there. The caller waits for the reports, so a failure here needs no message.
: "${database:?}"
source ../../machines/node/drivers/agents.sh
source ../../machines/node/database/sqlite.sh

read -r -d '' send_report <<'RUBY' || true
source send_report.rb
RUBY
declare -A is_silent
while IFS= read -r name; do is_silent[$name]=yes; done

request_report() {
  [ -n "${is_silent[$3]-}" ] || return 0
  if as_oneadmin 30 ssh "${ssh_options[@]}" -- "$3" "ruby - ${drivers@Q} $2 $1 ${address@Q}" <<< "$send_report"; then return 0; fi
  grep -q -x "$1" <<< "$empty" || return 0
  # An agent that could not be started again from here is left running.
  as_oneadmin 15 ssh -n "${ssh_options[@]}" -- "$3" "test -x ${drivers@Q}/im/run_monitord_client" &&
    restart_agent 60 "$@"
} &>/dev/null

address=$(network MONITOR_ADDRESS)
configure_agents "$address"
empty=$(sql "$database" -e "SELECT oid FROM host_pool WHERE EXTRACTVALUE(body, '/HOST/HOST_SHARE/RUNNING_VMS') = '0'")
hosts=$(sql "$database" -e "SELECT oid, EXTRACTVALUE(body, '/HOST/IM_MAD'), name FROM host_pool
  WHERE state IN (1, 2) AND EXTRACTVALUE(body, '/HOST/IM_MAD') IN ('kvm', 'qemu', 'lxc')")
for_each_host request_report <<< "$hosts"
