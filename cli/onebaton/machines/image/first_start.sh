#!/bin/sh
# Starts oned once on a new database, which onedb needs to report the required schema. The passwords
# are random and never leave this temporary machine.
set -eu
umask 077
secret() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }
password=$(secret)
mariadb <<SQL
CREATE DATABASE onebaton_trial;
CREATE USER 'onebaton_trial'@'localhost' IDENTIFIED BY '$password';
GRANT ALL PRIVILEGES ON onebaton_trial.* TO 'onebaton_trial'@'localhost';
SQL
perl -0pi -e 's/^DB\s*=\s*\[[^\]]*\]//mg' /etc/one/oned.conf
cat >>/etc/one/oned.conf <<CONF
DB = [ BACKEND = "mysql",
       SERVER  = "localhost",
       PORT    = 0,
       USER    = "onebaton_trial",
       PASSWD  = "$password",
       DB_NAME = "onebaton_trial" ]
CONF
install -d -o oneadmin -g oneadmin -m 0700 /var/lib/one/.one
printf 'oneadmin:%s\n' "$(secret)" >/var/lib/one/.one/one_auth
chown oneadmin:oneadmin /var/lib/one/.one/one_auth
# The unit's ssh agent does not start without a key. Real nodes get the key of their zone.
install -d -o oneadmin -g oneadmin -m 0700 /var/lib/one/.ssh
cd /
runuser -u oneadmin -- ssh-keygen -q -t ed25519 -N '' -f /var/lib/one/.ssh/id_ed25519
start() { timeout 120 systemctl start opennebula.service; }
# On a busy machine, oned aborts its start if a driver loads too slowly.
if ! { start || start || start; }; then
    echo "opennebula.service does not start:"
    systemctl status --no-pager --lines=5 opennebula.service || true
    tail -n 5 /var/log/one/oned.log || true
    grep -F '[E]' /var/log/one/oned.log | tail -n 5
    exit 1
fi
printf 'onebaton-fact started %s\n' "$(systemctl is-active opennebula.service)"
# The exit status is ignored: it reflects the database's state, not whether onedb answered.
timeout 30 runuser -u oneadmin -- env HOME=/var/lib/one onedb version || true
