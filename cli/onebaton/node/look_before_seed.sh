# shellcheck shell=bash
# Before a seed: print missing tools as "no NAME", and on the source its database's character
# set, collation and size. On a target, exit with 97 if oned runs.
: "${source_database?}"  # empty on a target
source sql.sh
source unit.sh

for name in zstd curl openssl; do
  command -v "$name" >/dev/null || echo "no $name"
done
if [ -n "$source_database" ]; then
  sql information_schema -e "SELECT default_character_set_name, default_collation_name,
    (SELECT COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables
     WHERE table_schema = '$source_database')
    FROM schemata WHERE schema_name = '$source_database'"
elif oned_runs; then
  exit 97
fi
