# shellcheck shell=bash
# Undo all that holds oned except for its server list, while the last batch is migrated.
: "${server:?}"
source held.sh

unfence "$server"
