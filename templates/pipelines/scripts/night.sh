#!/usr/bin/env bash
# Checks the zone's health and drift, and restores the newest backup into a clone if backups and
# clones are configured. Writes the results to night.md. Changes nothing in the zone.
#
# Exits with the first non-zero status of these commands.
#
# ONEBATON_CONFIG  the cluster's configuration
# ONEBATON_DRILL   false: restore no backup
set -euo pipefail

commands=(doctor drift)
if [ "${ONEBATON_DRILL:-true}" != false ] &&
  grep -q '^backup:' "$ONEBATON_CONFIG" && grep -q '^clones:' "$ONEBATON_CONFIG"
then
  commands+=(drill)
fi
first_failure=0
: > night.md
for command in "${commands[@]}"; do
  status=0
  onebaton "$command" --plain > night.log 2>&1 || status=$?
  cat night.log
  {
    printf '### onebaton %s (status %d)\n\n' "$command" "$status"
    printf '~~~~text\n%s\n~~~~\n\n' "$(tail -c 100000 night.log)"
  } >> night.md
  if [ "$first_failure" -eq 0 ]; then
    first_failure=$status
  fi
done
rm -f night.log
exit "$first_failure"
