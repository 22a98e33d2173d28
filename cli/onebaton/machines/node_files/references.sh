# shellcheck shell=bash
# Search this front-end's configuration, and the zone's pools, for the old front-ends. Prints the
# lines of find_names.awk.
: "${names:?}"  # their addresses and names, separated by blanks
: "${database?}"  # empty: another front-end searches the pools
source ../node/database/sqlite.sh

# Standard input has further paths to search, a line each.
mapfile -t paths
read -r -d '' program <<'AWK' || true
source ../node/inspection/find_names.awk
AWK
# search files|pools NAMES
search() { { grep -a -i -F -e "${2// /$'\n'}" || true; } | names=$2 awk -v OFS='\t' -v "input=$1" "$program"; }

# A service on loopback that is neither OpenNebula's nor MariaDB may be missing on a new node.
local_services=$(ss -H -l -t -n -e | awk -v own="uid:($(id -u oneadmin)|$(id -u mysql 2>/dev/null || echo -)) " '
  $4 ~ /^(127\.|\[::1\])/ && $0 !~ own { sub(/.*:/, "", $4); printf " localhost:%s 127.0.0.1:%s", $4, $4 }')
{ grep -r -I -H -n -s --exclude='*.onebaton-*' --exclude='*.bak' --exclude='*~' -e '' -- \
  /etc/one /var/lib/one/remotes/{etc,hooks} ${paths[@]+"${paths[@]}"} || true; } |
  search files "$names$local_services"
[ -n "$database" ] || exit 0

if uses_sqlite; then
  tables=$(sql -e "SELECT name FROM sqlite_master WHERE type = 'table'")
else
  tables=$(sql "$database" -e 'SHOW TABLES')
fi
# Rows are read in pages, because a reader of SQLite blocks oned's writes.
pages() {
  { grep -x -E "($1)_pool" <<< "$tables" || true; } | sed "s/.*/SELECT '&', MAX(oid) FROM &;/" |
    sql "$database" | awk '$2 != "NULL" { for (first = 0; first <= $2; first += 500)
      printf "SELECT \047%s\047, oid, name, body FROM %s WHERE oid BETWEEN %d AND %d;\n", $1, $1, first, first + 499 }'
}
# The states are listed because the index finds them, and most VMs of an old cloud are DONE (6).
machine_pages() {
  sql "$database" -e 'SELECT oid FROM vm_pool WHERE state IN (0, 1, 2, 3, 4, 5, 8, 9, 10, 11)' | sort -n |
    xargs -r -n 200 | sed "s/ /,/g; s/.*/SELECT 'vm_pool', oid, name, body FROM vm_pool WHERE oid IN (&);/"
}
# To the drivers of these, localhost is the front-end. In the others, it is a guest or a hypervisor.
pages 'datastore|marketplace|marketplaceapp|hook' | sql "$database" | search pools "$names localhost 127.0.0.1"
{
  pages 'host|cluster|zone|network|vn_template|secgroup|template|image|vrouter|vmgroup|document|backupjob|user|group|vdc'
  machine_pages
} | sql "$database" | search pools "$names"
