# shellcheck shell=bash
# Stop a follower while its leader is cut off. Until it is killed it goes on confirming records, as
# long as the leader may acknowledge writes.
: "${vips:?}" "${after_s:?}"
source unit.sh

mask_unit
sleep "$after_s"
end_in_outage
