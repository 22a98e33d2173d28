# shellcheck shell=bash
# Stop a follower, which confirms records as long as its cut-off leader may acknowledge writes.
: "${vips:?}" "${after_s:?}"
source unit.sh

mask_unit
sleep "$after_s"
end_in_outage
