# shellcheck shell=bash
# Stop oned by SIGTERM, and after some seconds by SIGKILL, because a candidate without a majority
# ignores SIGTERM (docs/opennebula.md, "Elections").
: "${vips:?}" "${sigterm_s:?}"
source unit.sh

if [ -d $waiting ]; then
  # A waiting server is a candidate.
  end_keeper
  systemctl stop --no-block "$unit"
  kill_oned
else
  log=/var/log/one/oned.log
  logged=$(stat -c %s $log 2>/dev/null) || logged=0
  timeout "$sigterm_s" systemctl stop "$unit" 2>/dev/null &
  # After its last line, oned may hang until systemd kills it (docs/opennebula.md, "Stopping a server").
  while [ -n "$(jobs -r)" ]; do
    if grep -q 'All modules finalized' < <(tail -c "+$((logged + 1))" $log 2>/dev/null); then
      sleep 0.5
      [ -z "$(oned_processes)" ] || kill_oned
      break
    fi
    sleep 0.2
  done
  wait $! || true
  if oned_runs; then kill_oned; fi
fi
drop_vips
stop_leader_services
drop_lock
require_gone
