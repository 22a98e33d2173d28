# shellcheck shell=bash
# Print those of the directories on standard input that are on this machine's own disk.
: "${database:?}"
source ../../machines/node/inspection/datastores.sh
source ../../machines/node/database/sqlite.sh

read_storage "$database" 2>/dev/null </dev/null || true
while IFS= read -r directory; do
  if is_local_directory "$directory"; then echo "$directory"; fi
done
