# shellcheck shell=bash
# Print the history records that show a move to a front-end, and have ended at SINCE or later.
: "${database:?}" "${since:?}"
source ../../machines/node/database/sqlite.sh

read -r -d '' query <<'SQL' || true
source moves.sql
SQL
date +%s
sql "$database" <<< "${query//SINCE/$since}"
