# shellcheck shell=bash
# Print what `onebaton doctor` checks on a machine, as key=value lines; the time comes last.
: "${vips:?}" "${database:?}" "${port:?}"
source ../service/unit.sh
source secret_digest.sh
source datastores.sh
source ../database/sqlite.sh
source solo_references.sh
source topology.sh

conf=/etc/one/oned.conf
as_oneadmin() { runuser -u oneadmin -- "$@" </dev/null >/dev/null 2>&1; }
has() { command -v "$1" >/dev/null; }
yes_or_no() { if "${@:2}"; then echo "$1=yes"; else echo "$1=no"; fi; }
# $vips has ADDRESS/PREFIX,INTERFACE of each virtual IP, separated by blanks.
may_take_vips() {
  local one
  for one in $vips; do
    as_oneadmin sudo -n -l ip address add "${one%,*}" dev "${one#*,}" || return
  done
}
coded() { echo "$1=$(base64 -w 0)"; }
section "$conf" 'DB|RAFT|RAFT_LEADER_HOOK|RAFT_FOLLOWER_HOOK' | coded config
for role in LEADER FOLLOWER; do
  command=$(section "$conf" "RAFT_${role}_HOOK" |
    sed -n 's/.*COMMAND[ \t]*=[ \t]*"\{0,1\}\([^",]*\).*/\1/Ip' | sed -n 1p)
  case "$command" in "") continue;; /*) ;; *) command=/var/lib/one/remotes/hooks/$command;; esac
  yes_or_no "executable_$role" as_oneadmin test -x "$command"
done
section /etc/one/monitord.conf NETWORK | coded network
statements "$conf" 0 | digests 'digest_%s=%s\n'
echo "interfaces=$(ls /sys/class/net | tr '\n' ' ')"
yes_or_no arping has arping
yes_or_no sudo as_oneadmin sudo -n -l
yes_or_no addresses may_take_vips
if retired; then echo "left_unit=$retirement keeps the unit from starting"; fi
if [ -e /var/lib/one/.onebaton-new ]; then
  echo "left_secrets=/var/lib/one/.onebaton-new holds secrets that were not put in place"
fi
if nft list table inet onebaton_cut >/dev/null 2>&1 ||
    iptables -w 1 -S INPUT 2>/dev/null | grep -E >/dev/null -- \
      "^-A INPUT ! -i lo .*--dports? ${port}[, ].*--tcp-flags .* -j (DROP|REJECT)"; then
  echo "left_cut=a packet filter rule blocks clients of port $port"
fi
echo "records=$(sql "$database" -e 'SELECT COUNT(*) FROM logdb' 2>/dev/null || true)"
sizes=$(sql -e "SELECT COALESCE(SUM(IF(table_name = 'logdb', data_length + index_length, 0)), 0),
  COALESCE(SUM(data_length + index_length), 0) FROM information_schema.tables
  WHERE table_schema = '$database'" 2>/dev/null || true)
if uses_sqlite; then
  sizes="0 $(stat -L -c %s $sqlite_file)"
  echo sqlite=yes
fi
echo "sizes=$sizes"
echo "disk_alarm=$(find /run/onebaton-disk-alarm -mtime -7 -exec cat {} + 2>/dev/null || true)"
# In a container, the two are different mounts of one file system.
if [ "$(stat -f -c '%b %S' /var/lib/mysql 2>/dev/null)" = "$(stat -f -c '%b %S' /var/tmp)" ]; then
  echo "uploads=$(timeout 5 du -s -x -B 1 /var/tmp 2>/dev/null | cut -f 1 || true)"
fi
read_storage "$database" 2>/dev/null || true
echo "unreadable=$(find_unreadable)"
echo "exported=$(find_export)"
[ -z "$old_address" ] || list_solo_references
echo "charset=$(sql "$database" -e 'SELECT @@character_set_database' 2>/dev/null || true)"
find_shared_database
find_failover "$(sed -E 's,/[^ ]*,,g' <<< "$vips")"
named=$(setting_of DB DB_NAME)
[[ -z $named || $named == "$database" ]] || uses_sqlite || echo "topology_name=$named"
secret_files | sed -E 's,^(\w+)  \./(.*),secret_\2=\1,'
timeout 5 timedatectl show -p NTPSynchronized 2>/dev/null || true
echo "time=$(date +%s.%N)"
