# shellcheck shell=bash
# The databases of a rollback on an old server. With SQLite they are files beside its own.
#
#   converted  a copy that gets the writes since the cut, and then takes the place of its own
#   original   its own, after that exchange
#   scratch    a copy of the converted one, for the old release's oned and fsck
: "${database:?}" "${converted:?}" "${original:?}" "${scratch:?}"
source ../../../machines/node/migration/databases.sh
source ../../../machines/node/database/sqlite.sh

own_file=$(realpath -m "$sqlite_file")
# Has the id of the cut-over whose databases were exchanged, and the secrets of before.
# shellcheck disable=SC2034 # for the scripts that source this one
kept=/var/lib/onebaton/rollback

# use PLACE: `sql "$chosen"` reaches that database.
use() {
  chosen=$database
  [ "$1" != own ] || return 0
  # shellcheck disable=SC2034 # for the scripts that source this one
  chosen=${!1}
  if uses_sqlite; then sqlite_file=$own_file.$1; fi
}

# A script of a killed run may still be running.
take_turn() {
  exec 9> /run/onebaton-rollback.lock
  flock 9
}

drop() {
  end_work "$1"
  sql -e "DROP DATABASE IF EXISTS \`$1\`"
}

# create DATABASE: an empty one, with the character set of the own one.
create() {
  end_work "$1"
  create_like "$database" "$1"
}

# moves FROM TO: print the clauses of RENAME TABLE for all tables, each with a comma.
moves() {
  sql -e "SELECT CONCAT('\`$1\`.\`', table_name, '\` TO \`$2\`.\`', table_name, '\`,')
    FROM information_schema.tables WHERE table_schema = '$1' AND table_type = 'BASE TABLE'"
}

# exchange IN OUT: atomically move the own tables to OUT, and those of IN into their place. Nothing
# is done if IN has none.
exchange() {
  local coming going
  coming=$(moves "$1" "$database")
  going=$(moves "$database" "$2")
  [ -z "$coming" ] || sql -e "RENAME TABLE $going ${coming%,}"
}
