# shellcheck shell=bash
# Functions for a waiting server: its oned runs, but takes no part in Raft until it is admitted.
# keep_waiting.sh explains how.
#
# The directory exists while a server waits. Its files: state (starting, ready or admitted), pid (of
# keep_waiting.sh), outside (the zone does not list the server), lock (held while records are
# shipped into the database), lock-wait (MariaDB's former innodb_lock_wait_timeout), failures (of
# drivers, in earlier attempts), and one (oned's lock file, while onedb needs it out of the way).
source ../access/errors.sh
source ../database/sql.sh

waiting=/run/onebaton-waiting

# Set $pid to the process of keep_waiting.sh; fail if it has ended.
find_keeper() {
  local groups=''
  { read -r pid < $waiting/pid && read -r -d '' groups < "/proc/$pid/cgroup"; } 2>/dev/null || true
  [[ $groups == *onebaton-waiting* ]]
}

# Print the state: "abandoned" if nothing holds the term down any more, nothing if no server waits.
waiting_state() {
  local pid state=''
  [ -d $waiting ] || return 0
  { read -r state < $waiting/state; } 2>/dev/null || true
  if find_keeper; then echo "$state"; else echo abandoned; fi
}

set_waiting_state() {
  echo "$1" > $waiting/state.new
  mv -f $waiting/state.new $waiting/state
}

# Let other servers call this one. Waits until no records are being shipped into its database.
admit() {
  {
    flock 9
    nft flush chain inet onebaton_waiting input
    set_waiting_state admitted
  } 9< $waiting/lock
}

restore_lock_wait() {
  [ -s $waiting/lock-wait ] || return 0
  sql -e "SET GLOBAL innodb_lock_wait_timeout = $(< $waiting/lock-wait)" 2>/dev/null || true
  rm -f $waiting/lock-wait
}

# start_keeper DESCRIPTION: run the script on standard input as a unit of its own.
start_keeper() {
  local name=onebaton-waiting-$$
  set_waiting_state starting
  cat > $waiting/keeper
  systemd-run --quiet --collect --unit "$name" -p TimeoutStopSec=5 --description "$1" \
    -E PATH="$PATH" -E LC_ALL=C -E DEADLINE_FACTOR="${DEADLINE_FACTOR:-1}" \
    bash --norc -euo pipefail $waiting/keeper
  systemctl show -p MainPID --value "$name" > $waiting/pid
}

# Whether cutover/decision.sh lets the held leader on this machine serve.
is_cut_released() {
  local decision=''
  { read -r decision < /var/lib/onebaton-cut/decision; } 2>/dev/null || true
  [ "$decision" = released ]
}

end_keeper() {
  local pid
  if find_keeper && [ "$pid" != $$ ]; then kill -KILL "$pid" 2>/dev/null || true; fi
}

# Remove the firewall rules and the directory. oned has to be a follower, or gone.
forget_waiting() {
  [ -d $waiting ] || return 0
  restore_lock_wait
  nft delete table inet onebaton_waiting 2>/dev/null || true
  rm -rf $waiting
}
