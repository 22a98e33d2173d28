# shellcheck shell=bash
# Answer requests for a sandbox until standard input ends, then end its processes. A request is a
# verb and an argument. Each of those, and each answer, ends with a zero byte.
#
#   start COMMAND   run a program in the sandbox
#   count -         the number of those programs that still run
#   reset -         end them all
#   schedule on     run the scheduler, until "schedule off"
#   read PATH       a file of the sandbox; empty if there is none
#   PORT REQUEST    the response of that port; empty if nothing listens
: "${root:?}" "${uid:?}" "${endpoint:?}"
source ../../../machines/node/access/processes.sh

trap 'kill_matching -U "$uid"' EXIT
trap exit TERM HUP PIPE
chroot=$(command -v chroot)
programs=()

start() {
  # shellcheck disable=SC2086 # several words
  env -i HOME=/var/lib/one PATH=/usr/bin RUBYOPT=-Eutf-8 "ONE_XMLRPC=$endpoint" \
    "$chroot" --userspec="$uid:$uid" --groups= "$root" $1 </dev/null &>> "$root/var/log/one/start.log" &
}

# Before 7.0 the scheduler is a program of its own. Later it is a driver: see scheduler.rb.
schedule() {
  if [ "$1" = on ]; then
    : > "$root/run/one/scheduling"
    [ ! -x "$root/usr/bin/mm_sched" ] || start /usr/bin/mm_sched
  else
    rm "$root/run/one/scheduling"
    kill_matching -U "$uid" -x mm_sched
  fi
}

count_programs() {
  local pid
  answer=0
  for pid in "${programs[@]}"; do
    [ ! -d "/proc/$pid" ] || answer=$((answer + 1))
  done
}

ask() {
  exec 3<>"/dev/tcp/127.0.0.1/$1" && printf %s "$2" >&3 && exec cat <&3
}

while IFS= read -r -d '' verb && IFS= read -r -d '' argument; do
  answer=
  case $verb in
    start) start "$argument"; programs+=($!) ;;
    schedule) schedule "$argument" ;;
    reset) kill_matching -U "$uid"; wait; programs=(); rm -f "$root/var/lock/one/one" ;;
    count) count_programs ;;
    read) [ ! -f "$root$argument" ] || answer=$(< "$root$argument") ;;
    *) answer=$(ask "$verb" "$argument" 2>/dev/null) || true ;;
  esac
  printf '%s\0' "$answer"
done
