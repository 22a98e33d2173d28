# shellcheck shell=bash
# Functions for this machine's own processes. A podman host also sees those of its nodes, which have
# the same names and users, so pgrep and pkill alone are never used to find a front-end's.

# is_in_container PID: such a process has an id in each namespace.
is_in_container() {
  local status='' nested=$'\nNSpid:\t[0-9]+\t'
  { read -r -d '' status < "/proc/$1/status"; } 2>/dev/null || true
  [[ $status =~ $nested ]]
}

# find_processes ARGUMENTS of pgrep
find_processes() {
  local line
  { pgrep "$@" || true; } | while IFS= read -r line; do
    is_in_container "${line%% *}" || echo "$line"
  done
}

# kill_matching ARGUMENTS of pgrep
kill_matching() { find_processes "$@" | xargs -r kill -KILL 2>/dev/null || true; }
