# shellcheck shell=bash
# Start an oned without Raft as a held server (keep_solo.sh), without waiting for it.
: "${vips:?}" "${keeper:?}"
source unit.sh

require_unit
if [ -d $waiting ] || oned_runs; then
  mask_unit
  kill_oned
fi
drop_vips
drop_lock
mkdir -m 700 $waiting
start_keeper 'Hold oned until it is released' <<< "$keeper"
