# shellcheck shell=bash
# Unmask, enable and start opennebula.service, without waiting. Exits with 96 if there is none.
: "${address:?}"
source unit.sh

# If the leader does not reach a new server within seconds, that starts an election. So neighbours
# that still send to the machine that had this address before are told first.
announce "$address"
[ "$(systemctl show -p LoadState --value "$unit")" != not-found ] || exit 96
unmask_unit
systemctl enable --quiet "$unit"
if ! oned_runs; then
  systemctl reset-failed "$unit" 2>/dev/null || true
  drop_lock
  forget_waiting
  learn_servers
  touch "$start_mark"
fi
systemctl start --no-block "$unit"
start_web_services
