# shellcheck shell=bash
# Describe the directories of datastores on this front-end. Reads the id and the path of each. Prints
# "directory" with the id, own|attached|shared, the inode and whether oneadmin can write, and "file" with
# the id and each name. The inode is empty if oneadmin cannot list the directory.
source ../../machines/node/inspection/datastores.sh

cd /
as_oneadmin() { timeout -k 1 $((10 * ${DEADLINE_FACTOR:-1})) runuser -u oneadmin -- "$@" </dev/null; }

while IFS=$'\t' read -r id path; do
  status=0 kind=shared inode='' writable=no
  files=$(as_oneadmin find "$path/" -mindepth 1 -maxdepth 1 ! -name '.*' -printf "file\t$id\t%f\n" 2>/dev/null) || status=$?
  # After a timeout the storage hangs, and so would any other look at it.
  if [ $status -lt 124 ]; then
    if is_own_disk "$path"; then
      kind=own
    elif [ -L "$path" ] || mountpoint -q "$path"; then
      kind=attached
    fi
  fi
  if [ $status = 0 ]; then
    inode=$(as_oneadmin stat -L -c %i "$path")
    if as_oneadmin test -w "$path"; then writable=yes; fi
    [ -z "$files" ] || printf '%s\n' "$files"
  fi
  printf 'directory\t%s\t%s\t%s\t%s\n' "$id" $kind "$inode" $writable
done
