# shellcheck shell=bash
# Let the held oned win its next election, even if the tool dies meanwhile. Standard input is the
# SQL statement that writes the real server list. Ends with 88 and 89 as loosen does, and with 86 if
# the old servers were told to start again.
: "${server:?}" "${database:?}" "${vips:?}"
source held.sh
source databases.sh
source decision.sh

statement=$(cat)
# It is cut off if the tool dies while it sends it.
[[ "$statement" == "UPDATE zone_pool "*" WHERE oid = "[0-9]* ]] || exit 1
if [ -e "$drop_in" ] || is_fenced; then loosen "$server"; fi
runs || exit 88
decide_released
if [ -e /var/lock/one/one.onebaton-held ]; then
  mv -f /var/lock/one/one.onebaton-held /var/lock/one/one
fi
put /var/lib/onebaton/ahead <<< released
if [ -p $list_pipe ]; then echo "$statement;" 1<> $list_pipe; fi
sql "$database" <<< "$statement"
# oned reads the list when it becomes a candidate. The tool has it become one again, and it leads
# within two seconds. If it does not lead after ten, the tool has died, and oned is restarted.
lead="[ -n \"\$(ip -o address show to ${vips%% *}/32)\" ] || {
  systemctl kill -s KILL $unit
  systemctl restart $unit
}"
systemd-run --quiet --collect --on-active=10 bash -c "$lead"
