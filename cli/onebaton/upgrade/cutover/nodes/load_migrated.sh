# shellcheck shell=bash
# After set_aside.sh: load another node's migrated copy of the same seed from standard input.
: "${database:?}" "${replica:?}" "${batch:?}" "${user:?}"
source ../../../machines/node/migration/databases.sh

create_like "$replica" "$database" "$user"
sql -e "GRANT ALL PRIVILEGES ON \`$batch\`.* TO '$user'@'localhost'"
load_dump "$database"
