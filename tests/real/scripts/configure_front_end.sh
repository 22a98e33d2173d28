#!/bin/sh
# The settings of a highly available front-end: MariaDB, the virtual IP (VIP) and the services
# that follow the leader. Without VIP, a single front-end with MariaDB.
set -eu
: "${VIP?}"

mariadb <<'SQL'
CREATE DATABASE opennebula;
CREATE USER oneadmin@localhost IDENTIFIED BY 'only-for-tests';
GRANT ALL PRIVILEGES ON opennebula.* TO oneadmin@localhost;
SQL

cd /etc/one
perl -0pi -e 's/^DB = \[.*?\]/DB = [ BACKEND = "mysql", SERVER = "localhost", PORT = 0,
       USER = "oneadmin", PASSWD = "only-for-tests", DB_NAME = "opennebula" ]/ms' oned.conf
systemctl enable --quiet opennebula-flow.service opennebula-gate.service
[ -n "$VIP" ] || exit 0

cat >>oned.conf <<CONF

RAFT_LEADER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "leader eth0 $VIP/24"
]
RAFT_FOLLOWER_HOOK = [
    COMMAND = "raft/vip.sh",
    ARGUMENTS = "follower eth0 $VIP/24"
]
CONF
sed -i -E "s/^( *MONITOR_ADDRESS *= *)\"auto\"/\1\"$VIP\"/" monitord.conf
