# shellcheck shell=bash
# Print what points at this single front-end.
source ../node/sqlite.sh
source ../node/references.sh

list_references
