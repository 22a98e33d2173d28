# shellcheck shell=bash
# On the leader: copy its drivers to hosts, and restart their agents, which keep running the old code
# otherwise. Reads what `for_each_host` reads. Prints "restarted", the id and the time, or "failed",
# the id and the reason.
#
# The copy is that of `onehost sync`, which hides rsync's errors and restarts no agent.
# The agent is stopped first: a probe that the copy deletes under it fails, and oned then sets the
# host's VMs to UNKNOWN. After a failed copy, oned starts the silent agent again by itself.
: "${monitored_at?}" "${timeout_s:?}"
source ../../machines/node/drivers/agents.sh

# update ID DRIVER HOST
update() {
  local output since
  if ! output=$({ stop_agent "$timeout_s" "$@" && copy_drivers "$timeout_s" "$3"; } 2>&1); then
    output="its drivers were not copied: ${output:-rsync timed out}"
  elif ! output=$(remove_newer_rules "$timeout_s" "$3" 2>&1); then
    output="a newer release's firewall rules were not removed: ${output:-it timed out}"
  elif since=$(date +%s) && output=$(restart_agent "$timeout_s" "$@" 2>&1); then
    printf 'restarted\t%s\t%s\n' "$1" "$since"
    return
  else
    output="its monitoring agent does not start: ${output:-it timed out}"
  fi
  output=${output//[$'\t\r\n']/ }
  printf 'failed\t%s\t%s\n' "$1" "${output:0:500}"
}
configure_agents "${monitored_at:-$(network MONITOR_ADDRESS)}"
for_each_host update
