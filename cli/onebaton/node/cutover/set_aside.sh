# shellcheck shell=bash
# Move the seeded tables into the warm database, once for each seed; idempotent. Without a stage
# file the configured database holds (the rest of) the seed; with one it holds the migrated copy.
#
# Exits with 83 if there is no complete seed, with 84 if the node was released and may hold its own
# writes, and with 97 if oned runs.
: "${database:?}" "${warm:?}" "${notes:?}" "${batch:?}"
source ../unit.sh
source databases.sh

stage=/var/lib/onebaton/ahead
# Digest of the seed.json whose seed was moved; after another seed, everything starts over.
aside=/var/lib/onebaton/ahead.seed

if oned_runs; then exit 97; fi
[ "$(cat $stage 2>/dev/null || true)" != released ] || exit 84
[ -s /var/lib/onebaton/seed.json ] || exit 83
end_work "$warm" "$database" "$notes" "$batch"
seed=$(sha256sum < /var/lib/onebaton/seed.json | cut -d ' ' -f 1)
if [ "$(cat $aside 2>/dev/null || true)" != "$seed" ]; then
  rm -f $stage
  sql -e "DROP DATABASE IF EXISTS \`$warm\`; DROP DATABASE IF EXISTS \`$notes\`;
    DROP DATABASE IF EXISTS \`$batch\`"
  put $aside <<< "$seed"
fi
if [ ! -e $stage ]; then
  read -r charset collation < <(sql -e "SELECT default_character_set_name, default_collation_name
    FROM information_schema.schemata WHERE schema_name = '$database'") || exit 83
  sql -e "CREATE DATABASE IF NOT EXISTS \`$warm\` CHARACTER SET $charset COLLATE $collation"
  drop_triggers "$database"
  move=$(sql -e "SELECT CONCAT('RENAME TABLE ', GROUP_CONCAT(CONCAT('\`$database\`.\`',
      table_name, '\` TO \`$warm\`.\`', table_name, '\`')))
    FROM information_schema.tables
    WHERE table_schema = '$database' AND table_type = 'BASE TABLE'")
  [ "$move" = NULL ] || sql -e "$move"
  tables=$(sql -e "SELECT COUNT(*) FROM information_schema.tables
    WHERE table_schema = '$warm' AND table_name IN ('logdb', 'db_versioning')")
  [ "$tables" = 2 ] || exit 83
fi
put $stage <<< warm
