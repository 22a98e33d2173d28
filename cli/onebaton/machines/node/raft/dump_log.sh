# shellcheck shell=bash
# Dump Raft's log between two applied records, as rows to insert. Fails if the first one was purged
# meanwhile: then others may be missing, too. A record that is marked as unapplied is dumped like any
# other, but cannot be the first: oned never purges it, so its presence proves nothing.
: "${database:?}" "${first:?}" "${last:?}"
source ../database/sql.sh

program=mariadb-dump; command -v "$program" >/dev/null || program=mysqldump
HOME=/root "$program" --single-transaction --quick --no-create-info --replace \
  --no-tablespaces --max-allowed-packet=1G --default-character-set=utf8mb4 \
  --where="log_index BETWEEN $first AND $last" "$database" logdb
held=$(sql "$database" -e "SELECT COUNT(*) FROM logdb WHERE log_index = $first AND applied = 1")
if [ "$held" != 1 ]; then echo "record $first of the log was purged meanwhile" >&2; exit 1; fi
