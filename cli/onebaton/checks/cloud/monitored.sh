# shellcheck shell=bash
# Print the name of each host whose monitoring has reached this leader lately, and since its start.
# Hosts in the state ERROR follow, each with a tab and its error.
#
# A host's state is not enough: it stays "on" when the leader changes. Only the leader writes the
# tables of the monitoring. A host reports on itself every 2 minutes, and on its VMs every 30 s.
: "${database:?}" "${window_s:?}"
source ../../machines/node/database/sqlite.sh

started=$(date +%s -d "$(systemctl show -p InactiveExitTimestamp --value opennebula.service)")
since=$(( $(date +%s) - window_s ))
since=$(( since > started ? since : started ))
sql "$database" -e "SELECT name FROM host_pool WHERE state IN (1, 2) AND oid IN (
  SELECT hid FROM host_monitoring WHERE last_mon_time >= $since
  UNION SELECT EXTRACTVALUE(body, '/HISTORY/HID') FROM history WHERE etime = 0
    AND vid IN (SELECT vmid FROM vm_monitoring WHERE last_poll >= $since));
  SELECT name, COALESCE(NULLIF(EXTRACTVALUE(body, '/HOST/TEMPLATE/ERROR'), ''), 'no message')
  FROM host_pool WHERE state IN (3, 5)"
