# shellcheck shell=bash
# Print each directory with files of the zone on this machine's own disk.
: "${database:?}"
source datastores.sh
source ../database/sqlite.sh

read_storage "$database"
local_datastores
