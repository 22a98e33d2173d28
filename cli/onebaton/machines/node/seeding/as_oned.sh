# shellcheck shell=bash
# Read the database that this machine's oned uses, as oned does. The password stays here.
: "${mode:?}"  # check: print the character set, the collation and the size; dump: a packed dump
source ../access/errors.sh
source ../database/sqlite.sh

read_server() {
  local program
  read -r -d '' program <<'RUBY' || true
source as_oned.rb
RUBY
  (cd / && runuser -u oneadmin -- env GEM_PATH=/usr/share/one/gems: \
    nice -n 19 ruby -e "$program" -- /etc/one/oned.conf "$mode")
}

read_file() {
  if [ "$mode" = dump ]; then sqlite dump; return; fi
  sql -e 'SELECT COUNT(*) FROM zone_pool' >/dev/null
  describe_sqlite
}

read_database() { if uses_sqlite; then read_file; else read_server; fi; }
if [ "$mode" = dump ]; then read_database | gzip -1; else read_database; fi
