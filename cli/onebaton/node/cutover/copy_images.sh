# shellcheck shell=bash
# On a single front-end: copy the zone's files on its own disk to a new node, as oneadmin. Reads the
# node's ssh host keys from stdin, and prints rsync's progress.
: "${new:?}" "${database:?}"
: "${is_shared:?}"  # yes: several servers will need the images
: "${is_last:?}"    # yes: oned is stopped, and all checks have passed before
source ../inspection/datastores.sh
source image_transfer.sh
source ../database/sqlite.sh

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
begin_transfer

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
for directory in "${directories[@]}"; do
  transfer "$directory" "oneadmin@$address:$directory" --delete
done
