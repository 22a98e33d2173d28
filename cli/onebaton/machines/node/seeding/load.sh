# shellcheck shell=bash
# Load a dump into a new database, and note where it came from. If that fails, no database is left.
: "${via:?}"     # pipe or parts: a packed dump; file: a plain one, character set unknown
: "${packer:?}"  # zstd or gzip
: "${database:?}" "${charset:?}" "${collation:?}" "${size_mib:?}"
: "${origin:?}" "${position:?}"  # the source's name in JSON; SQL for the position in Raft's log
: "${clear_marks:?}"             # SQL
source ../database/sql.sh
source ../service/unit.sh
source parts.sh

require_no_oned
# Until the database is complete, nothing may start oned on it, not even a boot. Every start by
# onebaton enables the unit again. (It is not masked, because that marks a retired server.)
if [ "$(systemctl is-enabled "$unit" 2>/dev/null || true)" = enabled ]; then
  systemctl disable --quiet "$unit"
  sync -f "${own%/*}"
fi
# The lock is held while any process of this script runs. Without it, a script whose run was killed
# could drop the database of this one when it ends.
exec 9> /run/onebaton-seed.lock
flock -w 120 9 || fail_seed seed-busy "an earlier seed still runs there after 120 s"
work=$(mktemp -d)
accepted=yes
leave() {
  [ "$accepted" = yes ] || sql -e "DROP DATABASE IF EXISTS $database" || true
  rm -rf "$work"
}
trap leave EXIT
[ "$via" != parts ] || open_channels
plain_dump() {
  case "$via" in
    pipe) "$packer" -q -d -c;;
    parts) receive | encrypt -d | "$packer" -q -d -c;;
    file) cat;;
  esac
}

# Images of onebaton come with a small buffer for MariaDB. Enlarge it to hold the whole database, up
# to a quarter of the memory. Newer versions need a restart for that; no client is served here yet.
settings=/etc/mysql/mariadb.conf.d
mebibytes=$(awk '$1 == "MemTotal:" {print int($2 / 4096)}' /proc/meminfo)
# A container sees its host's memory there. Its own limit is in one of these files.
for file in /sys/fs/cgroup/{memory.max,memory/memory.limit_in_bytes}; do
  limit=$(cat "$file" 2>/dev/null || true)
  if [[ $limit =~ ^[0-9]+$ ]] && ((limit >> 22 < mebibytes)); then mebibytes=$((limit >> 22)); fi
done
[ "$size_mib" -gt "$mebibytes" ] || mebibytes=$size_mib
if [ -e "$settings/90-onebaton.cnf" ] &&
  [ "$mebibytes" -gt "$(sql -e 'SELECT @@innodb_buffer_pool_size >> 20')" ]
then
  printf '[mariadbd]\ninnodb_buffer_pool_size = %sM\n' "$mebibytes" \
    > "$settings/91-onebaton-buffer.cnf"
  systemctl restart mariadb.service
fi

note=/var/lib/onebaton/seed.json
mkdir -p "${note%/*}"
rm -f "$note"
accepted=no
sql -e "DROP DATABASE IF EXISTS $database;
  CREATE DATABASE $database CHARACTER SET $charset COLLATE $collation"
mkfifo "$work/copy"
tail -n 1 < "$work/copy" > "$work/last" &
# The client prints the whole statement that failed, a megabyte and more. Only its beginning is
# passed on: it holds data, and the client would hang if onebaton was killed and does not read.
plain_dump | tee "$work/copy" | sql "$database" 2>&1 >/dev/null |
  sed -unE 's/^((ERROR|mariadb|mysql|bash)[: ].{0,500}).*/\1/p' >&2
wait $!
grep -q '^-- Dump completed' "$work/last" || fail_truncated
if [ "$via" = file ]; then
  # A dump does not name the database's character set; oned requires the one of the tables.
  like=$(sql -e "SELECT CONCAT(character_set_name, ' COLLATE ', collation_name)
    FROM information_schema.columns WHERE table_schema = '$database'
    AND table_name = 'zone_pool' AND column_name = 'body'")
  [ -n "$like" ] || fail_seed not-a-dump "it is not a dump of an OpenNebula database"
  sql -e "ALTER DATABASE $database CHARACTER SET $like"
fi
# An unapplied mark casts doubt on the source, which was checked. A copy must not inherit it.
sql "$database" -e "$clear_marks"
read -r last applied term _ < <(sql "$database" -e "$position")
printf '{"source": %s, "seeded_at": "%s", "last_index": %s, "last_applied": %s, "term": %s}\n' \
  "$origin" "$(date -u +%FT%T.%NZ)" "$last" "$applied" "$term" > "$note.new"
mv "$note.new" "$note"
accepted=yes
