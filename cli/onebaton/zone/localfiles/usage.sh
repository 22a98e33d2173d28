# shellcheck shell=bash
# Print the rows of a Usage (parsing.py). Standard input has a condition that chooses the VMs.
: "${database:?}"
source ../../machines/node/database/sqlite.sh

read -r -d '' query <<'SQL' || true
source usage.sql
SQL
chosen=$(cat)
sql "$database" <<< "${query//CHOSEN/$chosen}"
