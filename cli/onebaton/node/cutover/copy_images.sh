# shellcheck shell=bash
# On a single front-end: copy the zone's files on its own disk to a new node, as oneadmin. Reads the
# node's ssh host keys from stdin, and prints rsync's progress. rsync checks each file that it
# transfers by a checksum, resumes a partial one, and skips those that have not changed.
: "${new:?}" "${database:?}"
: "${is_shared:?}"  # yes: several servers will need the images
: "${is_last:?}"    # yes: oned is stopped, and all checks have passed before
source ../datastores.sh
source ask_new_node.sh
source ../errors.sh
source ../sqlite.sh

# Marks a directory as a copy of this machine's, in which files may be deleted.
mark=.onebaton-copy
origin="$(hostname) $(cat /etc/machine-id 2>/dev/null || true)"

# On the new node, for one datastore. Except in the downtime, prints the kibibytes that it has, then
# those that are free.
prepare() {
  local nearest=$directory
  [ -e "$nearest" ] || nearest=${directory%/*}
  if [ "$is_shared" = yes ] && [ "$(stat -L -c %m "$nearest/.")" = "$(stat -c %m /var/lib/one/.)" ]
  then
    refuse images-not-shared "$directory would be on the own disk of $new, where the other servers lack it" \
      "Declare shared storage there (inventory.declared.mounts or links), or set zone.size to 1."
  fi
  mkdir -p "$directory" 2>/dev/null && [ -w "$directory" ] ||
    refuse images-unwritable "oneadmin on $new cannot write to $directory" "Give oneadmin that directory."
  if [ "$(cat "$directory/$mark" 2>/dev/null || true)" != "$origin" ]; then
    [ -z "$(find -H "$directory" -mindepth 1 -name '.*' -prune -o -type f -print -quit 2>/dev/null)" ] ||
      refuse images-foreign "$directory on $new holds files that are not a copy of the old front-end's" \
        "Move them away, or declare an empty directory."
    echo "$origin" > "$directory/$mark"
  fi
  [ "$is_last" = no ] || return 0
  du -s -k "$directory/." | cut -f 1
  df -P -k "$directory/." | awk 'NR == 2 { print $4 }'
}

read_storage "$database"
mapfile -t directories < <(local_datastores)
[ ${#directories[@]} != 0 ] || exit 0
# The copy of a killed run may still be running.
exec 9> /run/onebaton-images.lock
flock -w 150 9 || refuse images-busy "an earlier copy of the images is still running" "Wait until it ends."
host_keys=$(mktemp)
trap 'rm -f "$host_keys"' EXIT
sed 's/^/new-node /' > "$host_keys"
chmod 0644 "$host_keys"
cd /

if [ "$is_last" = no ]; then
  path=$(find_unreadable)
  [ -z "$path" ] || refuse images-unreadable "oneadmin cannot read $path" "Give oneadmin permission to read it."
  ask <<< true ||
    refuse images-no-login "oneadmin cannot log in to $new" \
      "Add oneadmin's public key to its own ~/.ssh/authorized_keys on the old front-end."
fi
needed=0
for directory in "${directories[@]}"; do
  sizes=$({
    declare -p directory new is_shared is_last mark origin
    declare -f end_with refuse prepare
    echo prepare
  } | ask_s=$((300 * ${DEADLINE_FACTOR:-1})) ask) || exit
  [ "$is_last" = no ] || continue
  { read -r there; read -r free; } <<< "$sizes"
  needed=$((needed + $(find_local "$directory" -type f -printf '%k\n' |
    awk '{ sum += $1 } END { printf "%.0f", sum }') - there))
  [ "$needed" -le "$free" ] ||
    refuse images-too-large "the images need $((needed >> 10)) MiB more on $new, and $((free >> 10)) MiB are free" \
      "Enlarge the storage of $directory there."
done
excluded=(--exclude "/$mark" --exclude /lost+found)
for id in $resident_vms; do excluded+=(--exclude "/$id/"); done
for directory in "${directories[@]}"; do
  echo "datastore=${directory##*/}"
  # Times are compared in nanoseconds: a file may change in the second in which it is copied.
  # Status 24: a file vanished meanwhile.
  runuser -u oneadmin -- rsync -rlptHS --protect-args --delete --modify-window=-1 \
    "${excluded[@]}" --filter 'protect /.*' \
    --partial-dir=.onebaton-partial --timeout=$((120 * ${DEADLINE_FACTOR:-1})) --no-inc-recursive --info=progress2 \
    -e "ssh $(ssh_options)" "$directory/" "oneadmin@$address:$directory/" </dev/null ||
    [ "$?$is_last" = 24no ]
done
