# shellcheck shell=bash
# For scripts that only read the zone's database: on a front-end with SQLite, `sql` reads that.
# Source this file last, because others define `sql` for MariaDB.
source sql.sh
source ../inspection/read_conf.sh

sqlite_file=${sqlite_file:-/var/lib/one/one.db}
# A new node's oned.conf names SQLite too, but there is no file.
uses_sqlite() {
  local settings
  [ -s "$sqlite_file" ] || return 1
  settings=$(section /etc/one/oned.conf DB)
  [[ ! ${settings,,} =~ backend\ ?=\ ?\"?(mysql|postgresql) ]]
}

# Print the character set, the collation and the size of a copy in MariaDB. As in SQLite, names that
# differ only in case or in trailing blanks are different there.
describe_sqlite() { printf 'utf8mb4\tutf8mb4_nopad_bin\t%d\n' "$(stat -L -c %s "$sqlite_file")"; }

# sqlite MODE [SECONDS]: run sqlite.rb.
sqlite() {
  local program
  read -r -d '' program <<'RUBY' || true
source sqlite.rb
RUBY
  (cd / && runuser -u oneadmin -- env GEM_PATH=/usr/share/one/gems: \
    timeout --foreground "${2:-0}" ruby -e "$program" -- "$sqlite_file" "$1")
}

if uses_sqlite; then
  sql() {
    while [ $# != 0 ] && [ "$1" != -e ]; do shift; done
    if [ $# = 0 ]; then sqlite query; else sqlite query <<< "$2"; fi
  }
fi
