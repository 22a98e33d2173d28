#!/bin/bash
# One of each thing that operators add to a front-end. Addresses and names are data: nothing
# connects to them. "made-up" stands for secrets.
set -eu
umask 022

echo '17 3 * * 0 oneadmin onedb purge-done' >/etc/cron.d/one-purge
# shellcheck disable=SC2016 # the name has a dollar sign
echo '@daily root true' >'/etc/cron.d/with a blank and ${DOLLAR}'
echo '@daily root report --password made-up' >/etc/cron.d/report
mkdir -p /etc/ceph /var/spool/cron/crontabs /opt/large
printf '[global]\nmon_host = 192.0.2.60\n' >/etc/ceph/ceph.conf
printf '[client.libvirt]\nkey = made-up\n' >/etc/ceph/ceph.client.libvirt.keyring
echo '@daily true' | install -m 0600 -o oneadmin /dev/stdin /var/spool/cron/crontabs/oneadmin
echo 'compress' >>/etc/logrotate.conf
rm /etc/cron.daily/logrotate
echo 'ClientAliveInterval 60' >/etc/ssh/sshd_config.d/own.conf
truncate -s 20M /opt/large/data
printf '[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n' >/etc/systemd/system/tides.timer
systemctl enable --quiet tides.timer
openssl req -x509 -newkey ed25519 -nodes -subj /CN=own -keyout /dev/null \
    -out /usr/local/share/ca-certificates/own.crt 2>/dev/null
cp /usr/local/share/ca-certificates/own.crt /etc/ssl/site.pem
useradd --uid 1500 backups
setsid python3 -m http.server --directory /srv 9999 </dev/null &>/dev/null &

# The network, with name servers behind the stub of systemd-resolved.
echo '192.0.2.31 hyper1 # a comment' >>/etc/hosts
mkdir -p /run/systemd/resolve /etc/systemd/timesyncd.conf.d
printf 'nameserver 192.0.2.53\nsearch cloud.example\n' >/run/systemd/resolve/resolv.conf
printf '[Time]\nNTP=ntp.cloud.example\n' >/etc/systemd/timesyncd.conf.d/own.conf
ip route add 198.51.100.0/24 via "$(ip route show default | cut -d ' ' -f 3)"
ip link add storage type veth peer name veth0
ip address add 203.0.113.5/24 dev storage

# Shared storage outside of /var/lib/one, as one-deploy mounts it.
mkdir -p '/mnt/shared disks' /var/lib/one/datastores
chown oneadmin: /var/lib/one/datastores
cat >>/etc/fstab <<'FSTAB'
nas:/one /mnt/shared\040disks tmpfs nosuid 0 0
//nas/windows /mnt/windows cifs noauto,username=one,password=made-up 0 0
FSTAB
mount '/mnt/shared disks'
ln -s '/mnt/shared disks/1' /var/lib/one/datastores/1

# OpenNebula's own files.
cd /var/lib/one/remotes
mkdir -p auth vmm/tweaks.d /etc/one/auth
ln -s /var/lib/one/remotes/auth/ldap auth/default
ln -s ../tweaks.available/boot.py vmm/tweaks.d/boot.py
printf '#!/bin/sh\n# see also: less\nif true; then echo "$1" | report; fi\n' >hooks/billing.sh
printf '#!/bin/sh\ncat\n' | tee /usr/local/bin/report >/usr/local/bin/own-tcl
printf '#!/usr/bin/env own-tcl\n' >/usr/local/bin/in-tcl
chmod 0755 hooks/billing.sh /usr/local/bin/*
cat >/etc/one/auth/ldap_auth.conf <<'LDAP'
server 1:
  :host: 127.0.0.1
  :port: 9999
  :mapping_generate: false
  :mapping_filename: groups.yaml
LDAP
echo 'cn=operators,dc=example,dc=org: 100' | install -m 0640 -o oneadmin /dev/stdin ../groups.yaml
perl -0pi -e 's/^DB = \[.*?\]/DB = [ BACKEND = "mysql", CONNECTIONS = 80, ENCODING = "utf8mb4" ]/ms;
    s/(LOG_PURGE_TIMEOUT *= *)\d+/${1}600/' /etc/one/oned.conf
echo "HOSTNAME = \"$(uname -n)\"" >>/etc/one/oned.conf
