# shellcheck shell=bash
# Finds the directories in which this machine has the zone's files.
: "${database:?}"
: "${also?}" "${places?}"  # a line each; see Disks.list_files
source ../../machines/node/inspection/datastores.sh
source ../../machines/node/database/sqlite.sh

# A node has files but no database after a rollback, or if its MariaDB is down. Then the caller,
# oned.conf and the last listing say where they are.
locate_storage() {
  local noted=/var/lib/onebaton/file-places location
  if read_storage "$database" 2>/dev/null </dev/null; then
    [ ${#placed[@]} = 0 ] || [ ! -d "${noted%/*}" ] || printf '%s\n' "${placed[@]}" > $noted || true
    return
  fi
  [ ! -e $noted ] || mapfile -t placed < $noted
  location=$(section /etc/one/oned.conf DATASTORE_LOCATION | sed -n -E '1 s/^[^=]*= ?"?([^"]*)"?$/\1/p')
  placed+=("$places")
  [ -z "$location" ] || placed+=("$(realpath -m -s -- "$location")"/[0-9]*)
}

# for_each_directory FUNCTION: call it with the path and the kind, own or shared, of each directory
# on the own disk and of each of ALSO. Prints the other shared ones.
for_each_directory() {
  local directory kind first
  locate_storage
  printf '%s\n' "$datastores"/* ${placed[@]+"${placed[@]}"} "$also" | sort -u | while IFS= read -r directory; do
    [[ $directory == /* ]] || continue
    kind=shared
    if is_local_directory "$directory"; then kind=own; fi
    if [[ $'\n'$also$'\n' != *$'\n'"$directory"$'\n'* ]]; then
      [[ -d $directory && $directory != */lost+found ]] || continue
      [ $kind = own ] || { printf 'shared\t%s\n' "$directory"; continue; }
      first=$(find "$directory/" -mindepth 1 -maxdepth 1 -print -quit)
      [ -n "$first" ] || continue
    fi
    "$1" "$directory" $kind </dev/null
  done
}
