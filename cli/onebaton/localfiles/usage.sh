# shellcheck shell=bash
# Print the rows of a Usage (adapter.py).
: "${database:?}"
source ../node/database/sqlite.sh

sql "$database" <<'SQL'
source usage.sql
SQL
