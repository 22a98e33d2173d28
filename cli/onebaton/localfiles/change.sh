# shellcheck shell=bash
# Change one directory, by the function ACTION. Each reads lines whose fields are separated by
# slashes, which no name contains. ports.py describes them.
: "${action:?}" "${directory:?}" "${vips:?}"
source ../node/access/errors.sh
source entries.sh

version_of() { list_entries "$1" | cut -f 1; }
remove() { rm -r -f --one-file-system -- "$@"; }
make_spare() {
  remove ".onebaton/spare/$1"
  mv -T -- "$1" ".onebaton/spare/$1"
}

prepare() { :; }

install_entries() {
  local version spare name replaces keep_as
  while IFS=/ read -r version spare name replaces keep_as; do
    [ "$(cd .onebaton/spare && version_of "$spare")" = "$version" ] || continue
    find ".onebaton/spare/$spare" ! -type l -exec sync -- {} +
    [ "$(version_of "$name")" = "$replaces" ] || continue
    remove .onebaton/replaced
    if [ -n "$keep_as" ] && [ "$(version_of "$keep_as")" != "$replaces" ]; then
      [ ! -e "$keep_as" ] || continue
      mv -T -- "$name" "$keep_as"
    elif [ -e "$name" ] || [ -L "$name" ]; then
      mv -T -- "$name" .onebaton/replaced
    fi
    mv -T -- ".onebaton/spare/$spare" "$name"
    sync .
    printf '%s\t%s\n' "$version" "$name" >> .onebaton/history
  done
  remove .onebaton/replaced
}

add_history() { tr / '\t' >> .onebaton/history; }

withdraw() {
  local version name
  while IFS=/ read -r version name; do
    [ "$(version_of "$name")" = "$version" ] || continue
    # The history comes first: a name that is only in the history counts as deleted by its user.
    name=$name awk 'substr($0, index($0, "\t") + 1) != ENVIRON["name"] ""' .onebaton/history > .onebaton/history.new
    sync .onebaton/history.new
    mv .onebaton/history.new .onebaton/history
    make_spare "$name"
  done
}

retire() {
  local version name
  while IFS=/ read -r version name; do
    [ "$(version_of "$name")" != "$version" ] || make_spare "$name"
  done
}

remove_spares() {
  local name
  while IFS= read -r name; do remove ".onebaton/spare/${name:?}"; done
}

# change DIRECTORY ACTION
change() {
  { mkdir -p "$1/.onebaton/spare" && cd "$1" && touch .onebaton/history; } 2>/dev/null ||
    refuse images-unwritable "oneadmin on {host} cannot write to $1" \
      "Give oneadmin that directory, and check that its file system is mounted and has free space."
  "$2"
}

take_turn
if [ "$action" = withdraw ]; then
  for vip in $vips; do [ -z "$(ip -o address show to "$vip/32")" ] || exit 0; done
fi
# Elsewhere, oneadmin may be unable to create it.
if [[ $directory != /var/lib/one/* && ! -e $directory ]]; then
  install -d -o oneadmin -g oneadmin -m 0755 "$directory"
fi
as_oneadmin change "$directory" "$action"
