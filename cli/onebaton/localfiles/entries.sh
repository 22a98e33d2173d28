# shellcheck shell=bash
# Functions for the entries of the current directory (model.py). They run as oneadmin, because a
# file server may give root no access. onebaton's own data is in .onebaton:
#
#   history  a version and a name on each line
#   spare/   copies that OpenNebula does not see: arriving ones, and those of a former leader
#   token    see Disks.list_files
read -r -d '' versions_program <<'AWK' || true
source versions.awk
AWK

# list_entries [NAME]: print version, kibibytes and name. Hidden names are the drivers' marks.
list_entries() {
  local errors start=(. -mindepth 1)
  [ $# = 0 ] || start=("./$1")
  {
    errors=$(find "${start[@]}" -xdev \( -path './.*' -o -path ./lost+found \) -prune -o \
      -type l -printf '%p//l 0 %l\0' -o ! -readable -printf '%p//u\0' -prune -o \
      -type f -printf '%p//f %k %s %T@\0' 2>&1 >&3) ||
      ! grep -v 'No such file or directory$' <<< "$errors" >&2
  } 3>&1 | tr '\0\n' '\n\001' | sort | awk "$versions_program"
}

# as_oneadmin FUNCTION [ARGUMENT...]
as_oneadmin() {
  (cd / && runuser -u oneadmin -- bash -euo pipefail -c "$(declare -p versions_program; declare -f)"'
    "$@"' - "$@")
}

# The script of a killed run may still be running.
take_turn() {
  exec 9> /run/onebaton-files.lock
  flock 9
}
