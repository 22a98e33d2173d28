# shellcheck shell=bash
# Create an empty database for a sandbox, with the character set of the original.
: "${directory:?}" "${original:?}" "${copy:?}"
source ../../../machines/node/migration/databases.sh

# While this exists, remove.sh has something to do.
install -d -m 0700 "$directory"
create_like "$original" "$copy"
