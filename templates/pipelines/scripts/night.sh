#!/usr/bin/env bash
# Checks the zone's health and drift. With a section `backup`, it then backs the zone up, restores
# that backup into a clone if there is a section `clones`, and prunes the old backups.
# Writes the results to night.md.
#
# Exits with the first non-zero status of these commands.
#
# ONEBATON_CONFIG  the cluster's configuration
# ONEBATON_BACKUP  false: neither back up nor prune; the drill takes the newest backup that exists
# ONEBATON_DRILL   false: restore no backup
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=logged.sh
. "$(dirname "$0")/logged.sh"

first_failure=0
# report COMMAND…: runs a command of onebaton, adds its output to night.md, and returns its status.
report() {
  local status=0
  logged night.log onebaton "$@" --plain || status=$?
  {
    printf '### onebaton %s (status %d)\n\n' "$*" "$status"
    printf '~~~~text\n%s\n~~~~\n\n' "$(tail -c 100000 night.log)"
  } >> night.md
  rm -f night.log
  if [ "$first_failure" -eq 0 ]; then
    first_failure=$status
  fi
  return "$status"
}

has_section() { grep --quiet --line-regexp "$1" <<< "$sections"; }

# Old backups are pruned only after the new one has passed its drill.
back_up() {
  if [ "${ONEBATON_BACKUP:-}" != false ]; then
    report backup create || return
  fi
  if [ "${ONEBATON_DRILL:-}" != false ] && has_section clones; then
    report drill || return
  fi
  if [ "${ONEBATON_BACKUP:-}" != false ]; then
    report backup prune
  fi
}

: > night.md
sections=$(onebaton config sections)
report doctor || true
report drift || true
if has_section backup; then
  back_up || true
fi
exit "$first_failure"
