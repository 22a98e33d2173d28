# shellcheck shell=bash
# Before a seed: print missing tools as "no NAME", and on the source its database's character
# set, collation and size. On a target, refuse if oned runs.
: "${source_database?}"  # empty on a target
source ../service/unit.sh
source ../database/sqlite.sh

for name in zstd curl openssl; do
  command -v "$name" >/dev/null || echo "no $name"
done
if [ -n "$source_database" ] && uses_sqlite; then
  describe_sqlite
elif [ -n "$source_database" ]; then
  sql information_schema -e "SELECT default_character_set_name, default_collation_name,
    (SELECT COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables
     WHERE table_schema = '$source_database')
    FROM schemata WHERE schema_name = '$source_database'"
else
  require_no_oned
fi
