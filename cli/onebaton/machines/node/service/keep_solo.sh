# shellcheck shell=bash
# Start an oned without Raft, and suspend it at the end of its start until cutover/decision.sh releases
# it. Runs as a unit of its own, so that it does not depend on onebaton (docs/opennebula.md, "A server
# without Raft").
#
# Such a server needs no vote, so only a signal holds it. It is suspended while it waits for its last
# driver, onemonitord: by then no timer has run, no host is monitored, and the API is closed.
#
# If anything else happens, oned is killed and masked.
: "${vips:?}" "${database:?}" "${start_s:?}" "${held_s:?}"
source unit.sh
source ../database/sqlite.sh

is_serving=no
leave() { [ $is_serving = yes ] || { send_sigkill; mask_unit; end_at_once; }; }
trap leave EXIT
give_up() {
  echo "oned is not held: $1"
  exit 1
}

# What oned reads only at its start: ACL rules, the zone's state, and the default quotas.
read_cached() {
  sql "$database" <<< 'SELECT * FROM acl; SELECT * FROM zone_pool; SELECT * FROM system_attributes;' | md5sum
}
# read_number FILE SECTION NAME DEFAULT
read_number() {
  local pattern="\\b$3 ?= ?\"?([0-9]+)"
  if [[ $(section "$1" "$2") =~ $pattern ]]; then echo "${BASH_REMATCH[1]}"; else echo "$4"; fi
}
is_monitord_ready() { [ -n "$(ss -Hlun "sport = :$monitor_port")" ]; }
is_suspended() {
  local status=''
  { read -r status < "/proc/$oned/stat"; } 2>/dev/null || true
  [[ $status == *') T '* ]]
}

timer_s=$(read_number /etc/one/oned.conf MANAGER_TIMER MANAGER_TIMER 15)
monitor_port=$(read_number /etc/one/monitord.conf NETWORK PORT 4124)
[[ $(section /etc/one/oned.conf IM_MAD) == *onemonitord* ]] || give_up "it does not start onemonitord"
cached=$(read_cached)
unmask_unit --no-reload
systemctl disable --quiet "$unit"
systemctl reset-failed "$unit" 2>/dev/null || true
touch $start_mark
systemctl start --no-block "$unit"

oned=0 drivers='' deadline=$((SECONDS + start_s)) has_timers=no
until [[ $drivers == *onemonitord* ]]; do
  sleep 0.05
  [ $SECONDS -lt $deadline ] || give_up "it is too slow to be suspended before its timers run (MANAGER_TIMER)"
  [ "$oned" != 0 ] || { oned=$(systemctl show -p MainPID --value "$unit"); continue; }
  [ -d "/proc/$oned" ] || give_up "it has exited"
  drivers=$(pgrep --list-full --parent "$oned") || true
  # The first timer that writes to the database begins with this driver.
  if [[ $has_timers = no && $drivers == *one_datastore* ]]; then
    has_timers=yes deadline=$((SECONDS + timer_s - 2))
  fi
done
kill -STOP "$oned"
if is_monitord_ready; then give_up "it had started before it could be suspended"; fi
deadline=$((SECONDS + start_s))
until is_monitord_ready; do
  [ $SECONDS -lt $deadline ] || give_up "onemonitord did not start"
  sleep 0.1
done
set_waiting_state ready

deadline=$((SECONDS + held_s))
until is_cut_released; do
  [ $SECONDS -lt $deadline ]
  is_suspended
  sleep 0.03
done
if [ "$(read_cached)" = "$cached" ]; then
  kill -CONT "$oned"
else
  send_sigkill
  systemctl stop --no-block "$unit"
  kill_processes
  drop_lock
  systemctl start --no-block "$unit"
fi
is_serving=yes
systemctl enable --quiet --no-reload "$unit"
start_web_services
forget_waiting
