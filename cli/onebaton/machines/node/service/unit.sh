# shellcheck shell=bash
# Idempotent functions for opennebula.service on a front-end.
source waiting.sh
source ../access/processes.sh

unit=opennebula.service
own=/etc/systemd/system/$unit
retirement=$own.d/90-onebaton-retired.conf
retired() { [ -e "$retirement" ]; }
state() { systemctl show -p ActiveState --value "$unit"; }

# The file names the run of oned that began before its configuration files were changed.
outdated=/run/onebaton-outdated
instance() { systemctl show -p InvocationID --value "$unit"; }
is_outdated() { [ -s $outdated ] && [ "$(< $outdated)" = "$(instance)" ] && oned_runs; }

require_no_oned() {
  ! oned_runs || refuse oned-runs "oned runs on {host}: its database is not touched" \
    "Stop $unit on {host} first." "wanted: {what}"
}
require_unit() {
  [ "$(systemctl show -p LoadState --value "$unit")" != not-found ] ||
    fail unit-missing "$unit is not installed on {host}" "Bake the image with the package opennebula."
}
fail_to_stop() {
  fail not-stopped "{what} on {host} did not complete" \
    "Log in to {host}, stop oned, remove the virtual IP, then run the same command again." "$1"
}
fail_to_start() { fail "start-$1" "oned did not start on {host}" "Read /var/log/one/oned.log there."; }

# `systemctl mask` fails if an administrator has written a unit file in /etc, and `mask --runtime`
# has no effect on that (systemd.unit(5)). Such a unit gets a condition that is never true and no
# restart, and counts as masked.
mask_unit() {
  if [ -e "$own" ] && [ "$(readlink -f "$own")" != /dev/null ]; then
    mkdir -p "${retirement%/*}"
    printf '[Unit]\nConditionPathExists=!/\n[Service]\nRestart=no\n' > "$retirement"
    systemctl disable --quiet "$unit" || true
    systemctl daemon-reload
  else
    systemctl mask --quiet "$unit"
  fi
}

# unmask_unit [OPTION of systemctl]
unmask_unit() {
  # systemd ends a start after 90 s by default. onebaton has a deadline of its own.
  mkdir -p /run/systemd/system/$unit.d
  printf '[Service]\nTimeoutStartSec=1d\n' > /run/systemd/system/$unit.d/onebaton-start.conf
  if retired; then
    rm -f "$retirement"
    rmdir --ignore-fail-on-non-empty "${retirement%/*}"
    systemctl daemon-reload
  fi
  # A masked node has not lost the lead by a failure (zone/localfiles/hide_after_failover.sh).
  [ ! -L "$own" ] || rm -f /run/onebaton-may-have-led
  systemctl unmask --quiet "$@" "$unit"
}

# Print the directory in /proc of each oned, also of one that systemd did not start.
oned_processes() {
  local comm name
  for comm in /proc/[0-9]*/comm; do
    name=
    { read -r name < "$comm"; } 2>/dev/null || true
    [ "$name" != oned ] || is_in_container "${comm//[^0-9]/}" || echo "${comm%/comm}"
  done
}

oned_runs() {
  case "$(systemctl show -p ActiveState --value opennebula.service 2>/dev/null)" in
    active|activating|deactivating|reloading) return 0;; esac
  [ -n "$(oned_processes)" ]
}

send_sigkill() {
  local process
  # First oned itself, because systemd takes a moment; then what it has started.
  for process in $(oned_processes); do kill -KILL "${process#/proc/}" 2>/dev/null || true; done
  systemctl kill -s KILL "$unit" 2>/dev/null || true
}

kill_processes() {
  local try
  send_sigkill
  for try in $(seq $((200 * ${DEADLINE_FACTOR:-1}))); do
    oned_runs || break
    # systemd may not notice the end before TimeoutStopSec is over, if a hook was killed too (seen
    # with control groups of version 1 in a container). A reload makes it check. It is repeated,
    # because on a busy machine the killed processes may outlast the first one.
    if [ $((try % 20)) = 3 ]; then
      [ "$try" = 3 ] || send_sigkill
      systemctl daemon-reload
    fi
    sleep 0.05
  done
  systemctl reset-failed "$unit" 2>/dev/null || true
}

# Kill oned; if it is a waiting server, also end what kept it out of Raft.
kill_oned() {
  end_keeper
  kill_processes
  if [ -d $waiting ] && ! oned_runs; then forget_waiting; fi
}

# Print "INTERFACE ADDRESS/PREFIX" of each virtual IP that this machine has. The script's parameter
# vips has all of the zone, separated by blanks.
held_vips() {
  local one device address
  for one in ${vips:?}; do
    ip -o address show to "$one/32" | while read -r _ device _ address _; do
      echo "${device%@*} $address"
    done
  done
}

drop_vips() {
  held_vips | while read -r device address; do
    # Clients still send to this machine for a while. If it forwards packets, it searches for the
    # next holder, and would report the address as unreachable after 3 s; this extends it to 10 s.
    ip ntable change name arp_cache dev "$device" mcast_probes 10 2>/dev/null || true
    # An ARP entry from before it held the address would send their packets astray.
    ip neighbour del "${address%/*}" dev "$device" 2>/dev/null || true
    # The supervisor or a Raft hook may remove it first.
    ip address del "$address" dev "$device" ||
      [ -z "$(ip -o address show dev "$device" to "${address%/*}" || echo unknown)" ]
  done
}

drop_lock() { oned_runs || rm -f /var/lock/one/one; }

# Stop the services of the leader's hook (vip.sh), also if they only stand by. A missing one does not
# block stopping the others.
stop_leader_services() {
  systemctl stop --no-block onebaton-services.service opennebula-{flow,gate,form,ks,hem}.service \
    opennebula-showback.timer 2>/dev/null || true
}

# Those that serve clients or act by themselves. Their connections are closed at once.
kill_leader_services() {
  systemctl kill -s KILL opennebula-{flow,gate,form,ks}.service 2>/dev/null || true
}

require_gone() {
  if oned_runs; then fail_to_stop "oned still runs"; fi
  require_no_vip
}

require_no_vip() {
  local left
  left=$(held_vips)
  if [ -n "$left" ]; then fail_to_stop "the virtual IP ${left#* } is still there"; fi
}

# Kill oned and clean up. The unit has to be masked, or systemd would start it again.
end_at_once() {
  kill_oned
  drop_vips
  drop_lock
  stop_leader_services
  require_gone
  sync_mask
}

# kill_and_wait POLLS: kill oned alone; fails if it outlasts that many.
kill_and_wait() {
  local try=0 processes
  while processes=$(oned_processes); [ -n "$processes" ]; do
    [ $((++try)) -lt $(($1 * ${DEADLINE_FACTOR:-1})) ] || return 1
    # shellcheck disable=SC2086 # several ids
    kill -KILL ${processes//\/proc\//} 2>/dev/null || true
    sleep 0.005
  done
}

# As end_at_once, but during downtime: without waiting for systemd.
end_in_outage() {
  # A start that has not reached oned yet has to end first.
  [ -n "$(oned_processes)" ] || systemctl stop --no-block "$unit"
  kill_and_wait 1000 || fail_to_stop "oned still runs"
  clean_up_later </dev/null &>/dev/null &
  drop_vips
  rm -f /var/lock/one/one
  require_no_vip
  sync_mask
}

# End what oned has started. The wait after that does no harm to an oned that was started again.
clean_up_later() {
  local try
  systemctl kill -s KILL "$unit" || true
  systemctl stop --no-block "$unit" || true
  stop_leader_services
  for try in $(seq 20); do
    sleep 0.5
    [ "$(state)" = deactivating ] || break
    [ $((try % 6)) != 0 ] || systemctl daemon-reload
  done
  systemctl reset-failed "$unit"
}

# The mask has to outlast a loss of power: a server that starts again would be a second leader.
sync_mask() {
  timeout $((5 * ${DEADLINE_FACTOR:-1})) sync "${own%/*}" || true
  if retired; then timeout $((5 * ${DEADLINE_FACTOR:-1})) sync "$retirement" "${retirement%/*}" || true; fi
}

# announce ADDRESS: if this machine has the address, notify its neighbours, without waiting.
# Otherwise they may send to its previous holder for 15 s and more.
announce() {
  local device
  read -r _ device _ < <(ip -o -4 address show to "$1" 2>/dev/null) || device=
  if [ -n "$device" ] && command -v arping >/dev/null; then
    arping -q -c 3 -U -I "$device" "$1" </dev/null >/dev/null 2>&1 &
  fi
}

# Note that oned reads the servers that were configured for its next start.
learn_servers() {
  local known=/var/lib/onebaton/known-servers
  [ ! -e $known.next ] || mv -f $known.next $known
}

# Print the line with which oned has aborted the start that began when $start_mark was touched. If
# it is a candidate by then, it never ends, and systemd does not notice (docs/opennebula.md,
# "Starting a server").
start_mark=/run/onebaton-start
driver_failure() {
  local log=/var/log/one/oned.log
  [ $log -nt $start_mark ] || return 0
  tail -n 2000 $log | awk '/Starting OpenNebula/ { found = "" }
    /Unable to start driver|Driver initialization time out/ { found = $0 }
    END { if (found != "") print found }'
}
has_given_up() { [ -n "$(driver_failure)" ]; }

# start_and_wait PORT TIMEOUT_MS: start the disabled unit, wait for its API, and print ms=….
start_and_wait() {
  local begin now seen look=0
  unmask_unit --no-reload
  systemctl disable --quiet "$unit"
  systemctl reset-failed "$unit" 2>/dev/null || true
  begin=$(date +%s%N)
  touch $start_mark
  systemctl start --no-block "$unit"
  # Polls compete with the start on a busy machine, so only every eighth queries systemd.
  while [ -z "$(ss -Hltn "sport = :$1")" ]; do
    sleep 0.25
    [ $((++look % 8)) = 0 ] || continue
    now=$(date +%s%N)
    seen=$(systemctl show -p ActiveState -p SubState -p Job "$unit")
    case $seen in
      *failed*|*auto-restart*|*deactivating*|*stop-sig*) fail_to_start ended;;
      # While it waits for the units before it, it is inactive and has a job.
      *inactive*) [[ $seen == *Job=[1-9]* ]] || fail_to_start ended;;
    esac
    [ $(( (now - begin) / 1000000 )) -lt "$2" ] || fail_to_start timed-out
    if has_given_up; then fail_to_start ended; fi
  done
  echo "ms=$(( ($(date +%s%N) - begin) / 1000000 ))"
}

# Start the enabled web services, without waiting. When the node booted they failed, because it had
# no secrets yet, and nothing else starts them.
start_web_services() {
  local service
  for service in opennebula-fireedge.service opennebula-sunstone.service; do
    if systemctl is-enabled --quiet "$service" 2>/dev/null; then
      systemctl start --no-block "$service"
    fi
  done
}
