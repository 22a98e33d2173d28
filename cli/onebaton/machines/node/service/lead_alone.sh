# shellcheck shell=bash
# Restart a leader that has no quorum, as the only server of its zone. Standard input is the SQL
# that changes its list. The unit stays enabled, and the script ends even if onebaton is killed.
: "${vips:?}" "${database:?}"
# Its entry for the list of known servers, such as 3@10.0.0.21.
: "${server:?}"
source unit.sh

statements=$(cat)
# The input is truncated if onebaton dies while sending it.
[[ $statements == *COMMIT ]] || exit 1
restart() {
  unmask_unit
  systemctl start --no-block "$unit"
}
trap restart EXIT
systemctl stop --no-block "$unit"
kill_oned
drop_vips
drop_lock
require_gone
sql "$database" <<< "$statements"
echo "$server" > /var/lib/onebaton/known-servers.next
learn_servers
