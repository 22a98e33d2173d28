# shellcheck shell=bash
# Let the held oned win its next election, even if onebaton dies meanwhile. Standard input is the
# SQL that writes the real server list.
: "${server:?}" "${database:?}" "${vips:?}"
source held.sh
source ../../../machines/node/migration/databases.sh
source ../../../machines/node/service/decision.sh

statement=$(cat)
# The input is truncated if onebaton dies while sending it.
[[ "$statement" == "UPDATE zone_pool "*" WHERE oid = "[0-9]* ]] || exit 1
if [ -e "$drop_in" ] || is_fenced; then unfence "$server"; fi
require_running
systemctl enable --quiet --no-reload "$unit"
decide_released
[ ! -e /var/lock/one/one.onebaton-held ] || mv -f /var/lock/one/one.onebaton-held /var/lock/one/one
put /var/lib/onebaton/ahead <<< released
if [ -p $list_pipe ]; then echo "$statement;" 1<> $list_pipe; fi
sql "$database" <<< "$statement"
# oned reads the list when it becomes a candidate. onebaton makes it one again, and waits for LEAD_S.
# If it does not lead by the time of this timer, onebaton has died, and oned is restarted.
lead="[ -n \"\$(ip -o address show to ${vips%% *}/32)\" ] || {
  systemctl kill -s KILL $unit
  systemctl restart $unit
}"
systemd-run --quiet --collect --on-active=$((20 * ${DEADLINE_FACTOR:-1})) \
  --timer-property=AccuracySec=1 bash -c "$lead"
systemctl daemon-reload
# The cut-over does not depend on these.
start_web_services || true
