# shellcheck shell=bash
# Functions for the datastores on a front-end's own disk.
datastores=/var/lib/one/datastores

# find_local DIRECTORY EXPRESSION...: `find` on the machine's own disks. File systems of other kinds
# are shared storage, and are not searched. Hidden files are the drivers' marks, such as .monitor.
find_local() {
  local own=(-false) kind
  for kind in ext2 ext3 ext4 xfs btrfs zfs overlay; do own+=(-o -fstype "$kind"); done
  find -H "$1" \( ! \( "${own[@]}" \) -o -name '.*' \) -prune -o "${@:2}" 2>/dev/null || true
}

has_local_files() { [ -n "$(find_local "$1" -type f -print -quit)" ]; }

# Print the directory of each datastore that has files there.
local_datastores() {
  local directory
  for directory in "$datastores"/*; do
    if [ -d "$directory" ] && [ ! -L "$directory" ] && has_local_files "$directory"; then
      echo "$directory"
    fi
  done
}

# Print one path in these datastores that oneadmin cannot read, if there is any.
find_unreadable() {
  local directory
  local_datastores | while read -r directory; do
    (cd / && runuser -u oneadmin -- find "$directory" ! -type l ! -readable -print -quit 2>/dev/null) || true
  done | sed -n 1p
}

# Print an NFS export that holds such a datastore, or a part of one.
find_export() {
  local directory path
  local_datastores | while read -r directory; do
    while read -r path _; do
      if [[ $directory/ == "${path%/}"/* || $path == "$directory"/* ]]; then echo "$path"; fi
    done < <(cat /var/lib/nfs/etab 2>/dev/null || true)
  done | sed -n 1p
}
