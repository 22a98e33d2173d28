# shellcheck shell=bash
# Print the size of a database in bytes, by the server's statistics and by its files. Statistics are
# too low after a bulk load (seen: 1.3 MiB instead of 12), and not every table has its own file.
: "${database:?}"
source ../../machines/node/database/sqlite.sh

if uses_sqlite; then exec stat -L -c %s $sqlite_file; fi
sql -e "SELECT COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables
  WHERE table_schema = '$database'"
data=$(sql -e 'SELECT @@datadir')
[ ! -d "$data/$database" ] || du -s -B 1 "$data/$database" | cut -f 1
