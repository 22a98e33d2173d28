# shellcheck shell=bash
# Run a command of OpenNebula, unless it was run for this operation before.
#
# The mark comes first, and the command needs no connection to onebaton, so a run that is killed
# leaves both or neither.
: "${key:?}" "${term:?}" "${command?}" "${timeout_s:?}"
source marks.sh
source ../../machines/node/access/oneadmin.sh

trap '' HUP PIPE
mkdir -p "$marks"
mkdir "$marks/$key" 2>/dev/null || exit 0
[ -n "$command" ] || exit 0
status=0
said=$(as_driver timeout "$timeout_s" sh -c "$command" </dev/null 2>&1) || status=$?
# After a timeout, oned may have received it.
[[ $status == 0 || $status == 124 ]] || rmdir "$marks/$key"
echo "$said" >&2
exit "$status"
