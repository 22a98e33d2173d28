# shellcheck shell=bash
# Functions for the databases on a new node.
source ../database/sql.sh
source ../access/processes.sh

# put FILE: replace a file by standard input, durably.
put() {
  mkdir -p "${1%/*}"
  cat > "$1.new"
  sync "$1.new"
  mv -f "$1.new" "$1"
  sync "${1%/*}"
}

# end_work DATABASE…: end what an interrupted run left running on them.
end_work() {
  local id listed
  listed=$(printf "'%s', " "$@")
  kill_matching -u oneadmin -f /usr/bin/onedb
  for id in $(sql -e "SELECT id FROM information_schema.processlist
    WHERE db IN (${listed%, }) AND id <> CONNECTION_ID()"); do
    sql -e "KILL $id" 2>/dev/null || true
  done
}

# create_like ORIGINAL NAME [USER]: replace NAME by an empty database with that character set, for the user.
create_like() {
  local charset collation
  read -r charset collation < <(sql "$1" -e 'SELECT @@character_set_database, @@collation_database')
  sql -e "DROP DATABASE IF EXISTS \`$2\`;
    CREATE DATABASE \`$2\` CHARACTER SET $charset COLLATE $collation"
  [ $# = 2 ] || sql -e "GRANT ALL PRIVILEGES ON \`$2\`.* TO '$3'@'localhost'"
}

# load_dump DATABASE: load the packed dump on standard input; gzip fails if it is cut short. The client
# would print a failed statement, with its data.
load_dump() {
  gzip -d | sql "$1" 2>&1 >/dev/null | sed -unE 's/^(ERROR .{0,500}).*/\1/p' >&2
}

# drop_databases USER DATABASE…: drop databases, and the user's permissions on them.
drop_databases() {
  local name user=$1
  shift
  end_work "$@"
  for name in "$@"; do
    sql -e "DROP DATABASE IF EXISTS \`$name\`"
    sql -e "REVOKE ALL PRIVILEGES ON \`$name\`.* FROM '$user'@'localhost'" 2>/dev/null || true
  done
}

# drop_triggers DATABASE: drop the triggers that note its changes.
drop_triggers() {
  local trigger
  for trigger in $(sql -e "SELECT trigger_name FROM information_schema.triggers
    WHERE trigger_schema = '$1' AND trigger_name LIKE 'onebaton_%'"); do
    sql -e "DROP TRIGGER \`$1\`.$trigger"
  done
}
