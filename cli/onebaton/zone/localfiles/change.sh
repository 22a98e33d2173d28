# shellcheck shell=bash
# Call the function ACTION with a PLACE in one directory: one of those below, or of renames.sh.
: "${action:?}" "${place:?}" "${directory:?}" "${vips:?}"
source ../../machines/node/access/errors.sh
source renames.sh

supersede() { record superseded; }
print_free() { df -P -k . | awk 'NR == 2 { print $4 }'; }

# Print the free space, and the files of the named entries in each place (manifest.py).
list_present() {
  local names place
  names=$(cat)
  print_free
  for place in .onebaton/incoming . .onebaton/copies/* .onebaton/spare; do
    [ -d "$place" ] || continue
    printf '%s\t' "$place"
    if [ "$place" = .onebaton/incoming ]; then
      (cd "$place" && all_paths | list_manifest)
    else
      (cd "$place" && paths_of <<< "$names" | list_manifest)
    fi
  done
}

# These two read paths that end with a null.
discard_incoming() { cd .onebaton/incoming && xargs -0 -r rm -r -f --one-file-system --; }
reuse() {
  local incoming=$PWD/.onebaton/incoming
  cd "$1" && xargs -0 -r cp -a --parents --remove-destination --sparse=auto --reflink=auto -t "$incoming" --
}

# Print the free space.
empty_incoming() {
  find .onebaton/incoming -mindepth 1 -maxdepth 1 -exec rm -r -f --one-file-system -- {} +
  print_free
}

# Read an archive.
unpack() {
  tar -C .onebaton/incoming -x -p -b 256 --warning=no-timestamp
  cat > /dev/null
}

# Hide the incoming entries that are complete, once they are on the disk.
receive() {
  local lines
  lines=$(cat)
  if [ "$(wc -l <<< "$lines")" -gt 50 ]; then
    sync -f "$1"
  else
    (cd "$1" && names_in "$lines" | paths_of | find_in \( -type f -o -type d \) -exec sync -- {} +)
  fi
  hide "$1" <<< "$lines"
}

# change DIRECTORY ACTION PLACE
change() {
  { mkdir -p "$1/.onebaton/incoming" && cd "$1" && touch .onebaton/records; } 2>/dev/null ||
    refuse images-unwritable "oneadmin on {host} cannot write to $1" \
      "Give oneadmin that directory, and check that its file system is mounted and has free space."
  "$2" "$3"
}

take_turn
if [ "$action" = hide_on_follower ]; then
  action=hide
  for vip in $vips; do
    held=$(ip -o address show to "$vip/32")
    [ -z "$held" ] || exit 0
  done
fi
# Elsewhere, oneadmin may be unable to create it.
if [[ $directory != /var/lib/one/* && ! -e $directory ]]; then
  install -d -o oneadmin -g oneadmin -m 0755 "$directory"
fi
as_oneadmin change "$directory" "$action" "$place"
