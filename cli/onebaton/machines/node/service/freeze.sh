# shellcheck shell=bash
# Stop a follower, which confirms records as long as its cut-off leader may acknowledge writes.
: "${vips:?}" "${wait_s:?}"
source unit.sh

mask_unit
# Standard input ends when the leader has stopped.
read -r -t "$wait_s" || true
end_in_outage
