# shellcheck shell=bash
# On an old server: exchange its database for the converted one, and keep it and its secrets.
: "${cutover:?}"
source ../../../machines/node/service/unit.sh
source places.sh

take_turn
require_no_oned
umask 077
cd /var/lib/one || exit
tar -c -h -f - .one/*_auth | put "$kept/secrets.tar"
put "$kept/cutover" <<< "$cutover"

if uses_sqlite; then
  ln "$own_file" "$own_file.original"
  sync "$own_file.converted"
  mv -f "$own_file.converted" "$own_file"
  sync "${own_file%/*}"
else
  [ -n "$(moves "$converted" "$database")" ]
  exchange "$converted" "$original"
fi
