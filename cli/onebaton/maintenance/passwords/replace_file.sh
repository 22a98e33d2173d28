# shellcheck shell=bash

# replace_file FILE LINE: a reader gets either the former line or this one, also after a power cut.
replace_file() {
  local file new
  file=$(realpath "$1")
  new=${file%/*}/.${file##*/}.new
  (umask 077; printf '%s\n' "$2" > "$new")
  chown --reference "$file" "$new"
  chmod --reference "$file" "$new"
  sync "$new"
  mv -f "$new" "$file"
  sync "${file%/*}"
}
