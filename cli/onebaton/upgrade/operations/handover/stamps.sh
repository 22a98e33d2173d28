# shellcheck shell=bash
# Print a row for each object that may be in an operation (model.py, Stamp).
: "${database:?}"
source ../../../machines/node/database/sqlite.sh

sql "$database" <<'SQL'
source stamps.sql
SQL
