# shellcheck shell=bash
# On an old server: remove what the rollback of an earlier cut-over has kept. With SQLite, copy the
# database, and print "copied".
source ../../../machines/node/service/unit.sh
source places.sh

take_turn
require_no_oned
rm -rf "$kept"
if uses_sqlite; then
  # The first reader rolls back the transaction that oned was killed in.
  sqlite untrack </dev/null
  rm -f "$own_file".{original,converted,converted-journal}
  cp -a "$own_file" "$own_file.converted"
  echo copied
else
  triggers=$(sql -e "SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = '$database'")
  [ -z "$triggers" ] || refuse own-triggers "the database on {host} has triggers, so its tables cannot be exchanged" \
    "Drop them on the old servers, and create them again after the rollback." "$triggers"
  create "$original"
fi
