# shellcheck shell=bash
# Functions for the entries of the current directory (model.py). They run as oneadmin, because a
# file server may give root no access. onebaton's own data is in .onebaton:
#
#   copies/N/  hidden versions; each is in the first N in which its name is free
#   incoming/  copies that are not complete yet
#   records    lines of: used, hidden or superseded; the line's time; Entry.written; version; name
#   token      see Disks.list_files
#   history, spare/  of onebaton 0.3.0: the versions that it has seen, and its hidden copies
read -r -d '' versions_program <<'AWK' || true
source versions.awk
AWK
read -r -d '' records_program <<'AWK' || true
source records.awk
AWK

exists() { [ -e "$1" ] || [ -L "$1" ]; }

# Read names of entries, and print the paths that they consist of, each ended by a null.
paths_of() {
  local name path
  while IFS= read -r name; do
    for path in ${name:+"./$name.snap" "./$name"}; do
      if exists "$path"; then printf '%s\0' "$path"; fi
    done
  done
}

# Print the paths of all entries. Names with a leading dot are the drivers' marks, and a mounted
# file system is no entry.
all_paths() {
  find . -ignore_readdir_race -mindepth 1 -maxdepth 1 ! -name '.*' ! -name lost+found \
    \( -type d -printf '%D %p\0' -o -printf 'any %p\0' \) | sed -z -n -E "s/^(any|$(stat -c %d .)) //p"
}

# find_in EXPRESSION...: `find` in the paths on standard input. Files may vanish meanwhile.
find_in() {
  local errors
  {
    errors=$(xargs -0 -r bash -c "exec find \"\$@\" -xdev $(printf '%q ' "$@")" - 2>&1 >&3) ||
      ! grep -v 'No such file or directory$' <<< "$errors" >&2
  } 3>&1
}

# Read paths. Print version, kibibytes, last change, last modification and name of their entries.
list_entries() (
  scratch=$(mktemp -d -p /dev/shm) || exit
  trap 'rm -r "$scratch"' EXIT
  find_in -type l -printf '%p//l 0 %l\0' -o ! -readable -printf '%p//u\0' -prune -o \
    -type f -printf '%p//f %k %s %T@ %C@\0' |
    tr '\0\n' '\n\001' | sort | scratch=$scratch awk "$versions_program"
)

# Read paths, and print one line with all their files and directories (manifest.py).
list_manifest() {
  find_in -readable -printf '%y %k %s %T@ %p\0' -o -type l -printf 'l 0 0 0 %p\0' -o -prune | base64 -w 0
  echo
}

# list_dated IS_PARTIAL NAMES: print the rows of a Directory, for all entries or for these names.
list_dated() {
  local now place rows
  now=$(date +%s.%N)
  [ ! -e .onebaton/copies ] || ls .onebaton/copies > /dev/null
  rows=$(for place in . .onebaton/copies/* .onebaton/spare; do
    [ -d "$place" ] || continue
    (cd "$place" && if [ "$1" = yes ]; then paths_of <<< "$2"; else all_paths; fi | list_entries) |
      place=$place awk '{ print ENVIRON["place"] "\t" $0 }' || exit
  done | now=$now is_partial=$1 awk "$records_program" 4<<< "$2")
  sed '/^new\t/ d' <<< "$rows"
  [[ $'\n'$rows == *$'\nnew\t'* ]] || return 0
  # The disk may be full. With fewer records, more versions are kept.
  { mkdir -p .onebaton && sed -n 's/^new\t//p' <<< "$rows" | append_records; } 2>/dev/null || true
}

# The empty line ends one that a full disk has cut short.
append_records() { { echo; cat; } >> .onebaton/records; }

# as_oneadmin FUNCTION [ARGUMENT...]
as_oneadmin() {
  (cd / && runuser -u oneadmin -- bash -euo pipefail -O inherit_errexit \
    -c "$(declare -p versions_program records_program; declare -f)"'
    "$@"' - "$@")
}

# The script of a killed run may still be running.
take_turn() {
  exec 9> /run/onebaton-files.lock
  flock 9
}
