# shellcheck shell=bash
# Finds out whether oned really has a database of its own here, and Raft alone fails it over.
# Source read_conf.sh and sql.sh too. core/model/topology.py explains each kind of finding.

# setting_of STATEMENT ATTRIBUTE
setting_of() {
  section /etc/one/oned.conf "$1" | tr '\n' ' ' | cut -d ']' -f 1 |
    sed -n -E "s/.*\\b$2 ?= ?\"?([^\", ]*).*/\\1/Ip"
}

# is_own_database SERVER PORT: whether oned reaches the MariaDB that answers at root's socket.
is_own_database() {
  local address port bound
  # For this name, the client library uses the socket, whatever the port is.
  [ "$1" != localhost ] || return 0
  address=$(timeout $((5 * ${DEADLINE_FACTOR:-1})) getent ahosts "$1" | awk 'NR == 1 { print $1 }') || address=$1
  [[ $address == 127.* || -n $(ip -o address show to "$address" 2>/dev/null) ]] || return 1
  if ! read -r port bound < <(sql -e "SELECT IF(@@skip_networking, 0, @@port), COALESCE(@@bind_address, '*')" 2>/dev/null); then
    # Root cannot log in, or there is no such server.
    [ "$2" = 3306 ] && command -v mariadbd mysqld >/dev/null
    return
  fi
  bound=${bound/localhost/127.0.0.1,::1}
  # An address other than the loopback may also be bound by its name.
  [[ $port == "$2" && (,${bound:-*}, =~ ,(\*|0\.0\.0\.0|::|"$address"|"$1"),) ]]
}

find_shared_database() {
  local server port
  [[ $(setting_of DB BACKEND) == [Mm][Yy]* ]] || return 0
  server=$(setting_of DB SERVER) port=$(setting_of DB PORT)
  [ "${port:-0}" != 0 ] || port=3306
  if ! is_own_database "${server:-localhost}" "$port"; then
    echo "topology_remote=$server:$port"
  elif [[ $(sql -e "SHOW STATUS LIKE 'wsrep_cluster_size'" 2>/dev/null) == *[1-9]* ]]; then
    echo "topology_replicated=Galera"
  elif [[ $(sql -e 'SHOW ALL SLAVES STATUS' 2>/dev/null) =~ $'\t'(Yes|Connecting)$'\t' ]]; then
    echo "topology_replicated=MariaDB's replication"
  fi
}

# find_failover ADDRESS…: cluster managers that start oned, or move one of the zone's addresses.
find_failover() {
  local addresses=${*:-none} settings scripts place
  addresses="\\b(${addresses// /|})\\b"
  is_used() { systemctl is-active --quiet "$1" || systemctl is-enabled --quiet "$1"; } 2>/dev/null
  if grep -q -s -E "<primitive [^>]*type=\"(opennebula|oned)(\\.service)?\"|name=\"ip\" value=\"$addresses" \
    /var/lib/pacemaker/cib/cib.xml && is_used pacemaker; then
    echo topology_manager=Pacemaker
  elif [ -d /etc/keepalived ] && is_used keepalived; then
    settings=$(find /etc/keepalived -name '*.conf' -exec sed 's/[#!].*//' {} +)
    scripts=$(sed -n -E 's,^\s*notify\w*\s+"?(/[^ "]+).*,\1,p' <<< "$settings" | xargs -r grep -s -h -I '^[^#]' || true)
    if grep -q -E "^\\s*(virtual_ipaddress\\s*\\{\\s*)?$addresses" <<< "$settings" ||
      grep -q -E 'start +opennebula(\.service)?([^-]|$)|\b(one|opennebula) +(re)?start' <<< "$settings $scripts"; then
      echo topology_manager=keepalived
    fi
  fi
  for place in /var/lib/one /var/lib/mysql; do
    [[ $(findmnt -n -o SOURCE -T $place/.) != */dev/drbd* ]] || echo "topology_replicated=DRBD below $place"
  done
}
