# shellcheck shell=bash
# Print the rows of a Listing (adapter.py).
: "${database:?}" "${token?}"
: "${also?}"  # a line each
source ../node/inspection/datastores.sh
source ../node/database/sqlite.sh
source entries.sh

# list_directory PATH TOKEN
list_directory() {
  local entries unknown
  if [ ! -r "$1" ] || ! cd "$1" 2>/dev/null; then
    [ ! -e "$1" ] || printf 'entry\tunreadable\t0\t.\n'
    return 0
  fi
  entries=$(list_entries)
  [ ! -s .onebaton/token ] || printf 'token\t%s\n' "$(< .onebaton/token)"
  if [ -n "$entries" ]; then
    sed 's/^/entry\t/' <<< "$entries"
    # The disk may be full. With less history, more versions are kept.
    {
      mkdir -p .onebaton && touch .onebaton/history && echo "$2" > .onebaton/token &&
        unknown=$(cut -f 1,3- <<< "$entries" | grep -a -v ^unreadable | grep -a -v -x -F -f .onebaton/history) &&
        echo "$unknown" >> .onebaton/history
    } 2>/dev/null || true
  fi
  [ ! -e .onebaton/history ] || awk '/\t/ { print "history\t" $0 }' .onebaton/history
  [ ! -d .onebaton/spare ] || find .onebaton/spare -mindepth 1 -maxdepth 1 -printf 'spare\t%f\n'
}

free_kibibytes() {
  local path=$1
  while [ ! -e "${path:-/}" ]; do path=${path%/*}; done
  df -P -k "${path:-/}" | awk 'NR == 2 { print $4 }'
}

take_turn
# After a rollback a node has its files, but no database that says where they are.
places=/var/lib/onebaton/file-places
if ! read_storage "$database" 2>/dev/null </dev/null; then
  [ ! -e $places ] || mapfile -t placed < $places
elif [ ${#placed[@]} != 0 ] && [ -d "${places%/*}" ]; then
  printf '%s\n' "${placed[@]}" > $places || true
fi
! compgen -G '/run/onebaton-drivers-*' >/dev/null || echo drivers
own_names | sed 's/^/name\t/'
printf '%s\n' "$datastores"/* ${placed[@]+"${placed[@]}"} "$also" | sort -u | while IFS= read -r directory; do
  [ -n "$directory" ] || continue
  kind=shared
  if is_local_directory "$directory"; then kind=own; fi
  if [[ $'\n'$also$'\n' != *$'\n'"$directory"$'\n'* ]]; then
    [[ -d $directory && $directory != */lost+found ]] || continue
    [ $kind = own ] || { printf 'shared\t%s\n' "$directory"; continue; }
    [ -n "$(ls -A "$directory/")" ] || continue
  fi
  printf 'directory\t%s\t%s\t%s\n' $kind "$(free_kibibytes "$directory")" "$directory"
  as_oneadmin list_directory "$directory" "$token" </dev/null
done
