# shellcheck shell=bash
# On a single front-end: fetch the datastores that it has on its own disk from a new node, as
# oneadmin. Reads the node's ssh host keys from stdin, and prints rsync's progress.
: "${new:?}" "${address:?}"
: "${is_last:?}"  # yes: the new servers are stopped
source ../../node/inspection/datastores.sh
source ../../node/cutover/image_transfer.sh
source places.sh

use converted
read_storage "$chosen"
wanted=()
ids=$(sql "$chosen" -e 'SELECT oid FROM datastore_pool')
for directory in $ids ${placed[@]+"${placed[@]}"}; do
  [[ $directory == /* ]] || directory=$datastores/$directory
  if [[ $staying != *$'\n'$directory$'\n'* ]] && is_own_disk "$directory"; then wanted+=("$directory"); fi
done
[ ${#wanted[@]} != 0 ] || exit 0
begin_transfer

# On the new node: print each of these that has anything, after "copy" if the cut-over has filled it.
list_filled() {
  for directory in "${wanted[@]}"; do
    if [ "$(cat "$directory/$mark" 2>/dev/null || true)" = "$origin" ]; then
      echo "copy $directory"
    elif [ -n "$(ls "$directory/" 2>/dev/null || true)" ]; then
      echo "new $directory"
    fi
  done
}
filled=$({ declare -p wanted mark origin; declare -f list_filled; echo list_filled; } | ask) ||
  refuse images-not-fetched "oneadmin on {host} cannot log in to $new, to fetch the images" \
    "Add its public key to oneadmin's ~/.ssh/authorized_keys on the new nodes."
while read -r kind directory; do
  [ -n "$directory" ] || continue
  # The cut-over has skipped an empty one. Without the mark, the next would refuse the node's files.
  if [[ $kind == new && -z $(find_local "$directory" -type f -print -quit) ]]; then
    ask <<< "$(declare -p directory mark origin)"'; echo "$origin" > "$directory/$mark"'
  fi
  options=()
  # Without the mark, the node's storage may not be mounted. A VM's directory is never deleted.
  if [ "$kind$is_last" = copyyes ]; then options+=(--delete --filter 'protect /[0-9]*/'); fi
  # Until the zone has stopped, any VM may arrive on this machine if it is a hypervisor.
  if [[ -n $resident_vms && $is_last == no ]]; then options+=(--exclude '/[0-9]*/'); fi
  [ -e "$directory" ] || install -d -o oneadmin -g oneadmin -m 0750 "$directory"
  transfer "oneadmin@$address:$directory" "$directory" ${options[@]+"${options[@]}"}
done <<< "$filled"
