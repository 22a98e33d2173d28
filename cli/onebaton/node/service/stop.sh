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
  timeout "$sigterm_s" systemctl stop "$unit" 2>/dev/null || true
  if oned_runs; then kill_oned; fi
fi
drop_vips
stop_leader_services
drop_lock
require_gone
