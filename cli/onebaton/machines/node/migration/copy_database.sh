# shellcheck shell=bash
# Replace a database by a consistent copy of another one on this node, and give the database's user
# access to it. Triggers are not copied, because they note changes of the original.
: "${original:?}" "${copy:?}" "${user:?}"
source databases.sh

create_like "$original" "$copy" "$user"
dump=mariadb-dump; command -v "$dump" >/dev/null || dump=mysqldump
HOME=/root "$dump" --single-transaction --quick --hex-blob --no-tablespaces --skip-triggers \
  --max-allowed-packet=1G --default-character-set=utf8mb4 "$original" | sql "$copy"
