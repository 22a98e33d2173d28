# shellcheck shell=bash
# Move the seeded tables into the replica, once for each seed; idempotent. Without a stage
# file the configured database holds (the rest of) the seed; with one it holds the migrated copy.
: "${database:?}" "${replica:?}" "${change_log:?}" "${batch:?}"
source ../../../machines/node/service/unit.sh
source ../../../machines/node/migration/databases.sh

stage=/var/lib/onebaton/ahead
# Digest of the seed.json whose seed was moved; after another seed, everything starts over.
aside=/var/lib/onebaton/ahead.seed

refuse_unseeded() {
  refuse unseeded "{host} holds no complete seed to set aside" "Run the same command again to reseed the node."
}
require_no_oned
[ "$(cat $stage 2>/dev/null || true)" != released ] ||
  refuse released "{host} was given its server list and may have accepted writes: its database is not re-created" \
    'See `onebaton status`; to roll back, run `onebaton rollback`.'
[ -s /var/lib/onebaton/seed.json ] || refuse_unseeded
end_work "$replica" "$database" "$change_log" "$batch"
seed=$(sha256sum < /var/lib/onebaton/seed.json | cut -d ' ' -f 1)
if [ "$(cat $aside 2>/dev/null || true)" != "$seed" ]; then
  rm -f $stage
  sql -e "DROP DATABASE IF EXISTS \`$replica\`; DROP DATABASE IF EXISTS \`$change_log\`;
    DROP DATABASE IF EXISTS \`$batch\`"
  put $aside <<< "$seed"
fi
if [ ! -e $stage ]; then
  read -r charset collation < <(sql -e "SELECT default_character_set_name, default_collation_name
    FROM information_schema.schemata WHERE schema_name = '$database'") || refuse_unseeded
  sql -e "CREATE DATABASE IF NOT EXISTS \`$replica\` CHARACTER SET $charset COLLATE $collation"
  drop_triggers "$database"
  move=$(sql -e "SELECT CONCAT('RENAME TABLE ', GROUP_CONCAT(CONCAT('\`$database\`.\`',
      table_name, '\` TO \`$replica\`.\`', table_name, '\`')))
    FROM information_schema.tables
    WHERE table_schema = '$database' AND table_type = 'BASE TABLE'")
  [ "$move" = NULL ] || sql -e "$move"
  tables=$(sql -e "SELECT COUNT(*) FROM information_schema.tables
    WHERE table_schema = '$replica' AND table_name IN ('logdb', 'db_versioning')")
  [ "$tables" = 2 ] || refuse_unseeded
fi
put $stage <<< warm
