# shellcheck shell=bash
# Print what tells which leader began an operation: a kind and its fields a line. Standard input
# has the statements of history.sql; it is empty for a server without Raft.
: "${database:?}" "${term:?}"
source marks.sh
source ../../machines/node/database/sql.sh

statements=$(cat)
for mark in "$marks"/*; do
  [ ! -e "$mark" ] || printf 'mark\t%s\n' "${mark##*/}"
done
printf 'now\t%s\n' "$(date +%s)"
if [ -n "$statements" ]; then
  sql "$database" <<< "$statements"
else
  started=$(systemctl show -p ExecMainStartTimestampMonotonic --value opennebula.service)
  read -r uptime _ < /proc/uptime
  printf 'tenure\t%s\n' $(($(date +%s) - ${uptime%.*} + started / 1000000))
  # What was running when a rollback stopped the new generation.
  cat /run/onebaton-interrupted 2>/dev/null || true
fi
