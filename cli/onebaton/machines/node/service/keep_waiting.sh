# shellcheck shell=bash
# Start oned, and keep it from disturbing the zone until it follows a leader, however long its start
# takes. Runs as a unit of its own, so that it does not depend on onebaton (docs/opennebula.md,
# "A waiting server").
#
# starting  A transaction locks the row RAFT_STATE, and a firewall rejects all calls of Raft.
# ready     oned has become a candidate in $term, and is blocked at that row before it asks for a
#           vote. It has read its server list for the last time, and its term cannot rise.
# admitted  Other servers can call it. The leader's first call makes it a follower, and it reads its
#           log again. Then the row is released, the firewall rules go, and the unit is enabled.
#
# In a rollback all servers of a zone wait: they are held. Once cutover/decision.sh has released their
# future leader, it stands for election at once, and its first call makes the others followers.
#
# If anything else happens, oned is stopped and masked.
: "${vips:?}" "${address:?}" "${port:?}" "${database:?}" "${timeout_ms:?}" "${attempts:?}"
# A server that the zone lists is admitted after this many seconds, even if onebaton was killed.
: "${admit_after_s:?}"
# Empty, leader or follower. A held server never admits itself, and ends after held_s seconds.
: "${held_as?}" "${held_s:?}"
source unit.sh
source raft_status.sh

declare -i term  # set by start_waiting.sh
is_following=no
leave() { [ $is_following = yes ] || { mask_unit; kill_oned; drop_lock; }; }
trap leave EXIT
trap '' PIPE

# An empty heartbeat in its own term writes nothing, and restarts its election timer.
send_heartbeat() {
  local parameters
  printf -v parameters '<param><value><%s>%s</%s></value></param>' i4 -1 i4 i8 0 i8 \
    i4 "$seen_term" i4 i8 0 i8 i4 0 i4 i8 0 i8 i4 0 i4 i8 0 i8 string '' string
  call one.zone.replicate "$parameters"
}

# A vote request of a later term makes it read its log again, but leaves its election timer expired. It
# refuses the vote, because the request names an empty log.
stand_for_election() {
  local parameters try
  printf -v parameters '<param><value><%s>%s</%s></value></param>' i4 $((term + 1)) i4 i4 0 i4 i8 0 i8 i4 0 i4
  for try in {0..99}; do
    # oned loses a request now and then.
    if [ $((try % 20)) = 0 ]; then call one.zone.voterequest "$parameters" & fi
    read_status
    [ "$role" != $follower ] || break
    pause
  done
}

is_released() { [ "$held_as" = leader ] && is_cut_released; }

# Sleep a moment; fail if oned or the client that holds the row has ended.
pause() {
  local status=0
  read -r -t 0.05 -u "${row[0]}" _ || status=$?
  [ $status -gt 128 ] && [ -d "/proc/$oned" ]
}

# oned's connections take the timeout for locks when it starts.
sql -e 'SELECT @@GLOBAL.innodb_lock_wait_timeout' > $waiting/lock-wait
coproc row { sql --unbuffered "$database"; }
echo "SET GLOBAL innodb_lock_wait_timeout = 100000000; SET SESSION wait_timeout = 31536000;
  START TRANSACTION;
  SELECT 'locked' FROM system_attributes WHERE name = 'RAFT_STATE' FOR UPDATE;" >&"${row[1]}"
read -r -t $((60 * ${DEADLINE_FACTOR:-1})) -u "${row[0]}" _
for attempt in $(seq "$attempts"); do
  if (start_and_wait "$port" "$timeout_ms" > /dev/null); then break; fi
  driver_failure >> $waiting/failures
  [ "$attempt" -lt "$attempts" ]
  systemctl stop --no-block "$unit"
  kill_processes
  drop_lock
done
oned=$(systemctl show -p MainPID --value "$unit")

# After a fast start it is still in its warm-up, which a heartbeat ends.
until read_status; [ -n "$role" ]; do pause; done
[ "$role" = $candidate ] || send_heartbeat
until [ "$role $seen_term" = "$candidate $term" ]; do
  [ "${seen_term:-0}" -le "$term" ]
  for _ in 1 2 3 4; do pause; done
  read_status
done
restore_lock_wait
if [ -e $waiting/outside ]; then sql "$database" < $waiting/outside; fi
# These would keep the hooks and clusters of this moment. The leader's hook starts them again.
[ -z "$held_as" ] || stop_leader_services
set_waiting_state ready

ready_at=$SECONDS
for (( look = 0; ; look++ )); do
  pause
  if is_released; then break; fi
  [[ -z $held_as || $SECONDS -lt $((ready_at + held_s)) ]] || exit 1
  read -r state < $waiting/state
  if [ "$state" = ready ]; then
    if [[ -z $held_as && ! -e $waiting/outside && $SECONDS -ge $((ready_at + admit_after_s)) ]]; then admit; fi
    [ $((look % 20)) = 0 ] || continue
  fi
  read_status
  [ "$role" != $follower ] || break
  # The term rises only if the lock was lost, for instance in a restart of MariaDB.
  [ "${seen_term:-$term}" = "$term" ]
done

if [ "$held_as" = leader ]; then
  is_released
  stand_for_election
  nft flush table inet onebaton_waiting
else
  # A leader's call with a higher term waits at the row too, before it restarts the election timer.
  send_heartbeat
fi
is_following=yes
echo 'ROLLBACK;' >&"${row[1]}"
[ ! -e $waiting/one ] || mv -f $waiting/one /var/lock/one/one
nft delete table inet onebaton_waiting
systemctl enable --quiet "$unit"
start_web_services
forget_waiting
