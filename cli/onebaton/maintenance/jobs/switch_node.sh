# shellcheck shell=bash
# Stop or start the jobs of a node. Prints "switched" if it has stopped any.
: "${action:?}" "${timers?}"  # stop or start; the baked timers, a line each
: "${switch_jobs:?}"  # the text of that program, which older images lack
source minute.sh
source timers.sh

mapfile -t timers <<< "$timers"
switch() { sh -c "$switch_jobs" switch-jobs "$action" "${timers[@]}"; }
if [ "$action" = start ]; then
  switch | start_timers
else
  # shellcheck disable=SC2068 # without the empty name
  if systemctl is-active --quiet -- cron.service ${timers[@]}; then avoid_full_minute; echo switched; fi
  switch
fi
