# shellcheck shell=bash
# Add or remove the change log of a front-end with SQLite.
: "${mode:?}"  # track or untrack
source ../../../machines/node/database/sqlite.sh

if uses_sqlite; then sqlite "$mode" </dev/null; fi
