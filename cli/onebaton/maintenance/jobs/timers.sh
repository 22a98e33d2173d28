# shellcheck shell=bash

# Start the timers on standard input, without making up for the runs that other machines have done.
start_timers() {
  local timer
  while IFS= read -r timer; do
    ! systemctl is-active --quiet -- "$timer" || continue
    [ ! -e "/var/lib/systemd/timers/stamp-$timer" ] || touch "/var/lib/systemd/timers/stamp-$timer"
    if [ -z "$(systemctl show -p TimersMonotonic --value -- "$timer")" ]; then
      systemctl start -- "$timer"
    else
      # It counts from the boot, and would run at once: perhaps in the minute of its last run elsewhere.
      systemd-run --quiet --on-active=60 --timer-property AccuracySec=1 systemctl start -- "$timer"
    fi </dev/null
  done
}
