# shellcheck shell=bash
# Replace a database by a consistent copy of another one on this node, and give the database's user
# access to it. Triggers are not copied, because they note changes of the original.
: "${original:?}" "${copy:?}" "${user:?}"
source ../database/sql.sh

read -r charset collation < <(sql -e "SELECT default_character_set_name, default_collation_name
  FROM information_schema.schemata WHERE schema_name = '$original'")
sql -e "DROP DATABASE IF EXISTS \`$copy\`;
  CREATE DATABASE \`$copy\` CHARACTER SET $charset COLLATE $collation;
  GRANT ALL PRIVILEGES ON \`$copy\`.* TO '$user'@'localhost'"
dump=mariadb-dump; command -v "$dump" >/dev/null || dump=mysqldump
HOME=/root "$dump" --single-transaction --quick --hex-blob --no-tablespaces --skip-triggers \
  --max-allowed-packet=1G --default-character-set=utf8mb4 "$original" | sql "$copy"
