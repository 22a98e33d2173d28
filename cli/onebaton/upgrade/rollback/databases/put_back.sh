# shellcheck shell=bash
# On an old server: undo activate.sh of this cut-over, and remove the converted database. The ssh
# keys stay, as they have to match the hypervisors and not the database.
: "${cutover?}"  # empty: only remove
source ../../../machines/node/service/unit.sh
source places.sh

take_turn
if [ -n "$cutover" ] && [ "$(cat "$kept/cutover" 2>/dev/null || true)" = "$cutover" ]; then
  require_no_oned
  if ! uses_sqlite; then
    create "$converted"
    exchange "$original" "$converted"
  elif [ -e "$own_file.original" ] && [ ! "$own_file.original" -ef "$own_file" ]; then
    rm -f "$own_file-journal"
    mv -f "$own_file.original" "$own_file"
    sync "${own_file%/*}"
  fi
  tar -x -p --keep-directory-symlink -f "$kept/secrets.tar" -C /var/lib/one
  rm -rf "$kept" /run/onebaton-interrupted
fi
if uses_sqlite; then rm -f "$own_file".converted{,-journal}; else drop "$converted"; fi
