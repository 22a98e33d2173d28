# shellcheck shell=bash
# Remove the sandboxes of a node: their processes, files, databases, account and fence.
: "${directory:?}" "${uids:?}" "${databases:?}" "${user:?}" "${account:?}"
source ../../../machines/node/migration/databases.sh

[ -d "$directory" ] || exit 0
kill_matching -U "$uids"
# shellcheck disable=SC2086 # several names
drop_databases "$user" $databases
sql -e "DROP USER IF EXISTS '$account'@'127.0.0.1'"
nft delete table inet onebaton_trial 2>/dev/null || true
rm -rf --one-file-system "$directory"
