# shellcheck shell=bash
# Undo all that holds oned except for its server list, while the last batch is migrated.
: "${server:?}" "${database:?}"
source held.sh

pause_list "$database"
unfence "$server"
