# shellcheck shell=bash
# Unmask, enable and start opennebula.service, without waiting.
: "${address:?}"
source unit.sh

# A new server that the leader does not reach within seconds starts an election, so neighbours that
# still send to the previous holder of this address are notified first.
announce "$address"
require_unit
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
