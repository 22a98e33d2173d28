#!/bin/sh
# What miniONE sets up around the packages: a bridge for the VMs with DNS and OneGate on it, and a
# front-end that logs in to itself.
set -eu

ip link add minionebr type bridge
ip address add 172.16.100.1/24 dev minionebr
ip link set minionebr up
printf 'interface=minionebr,lo\nbind-interfaces\nno-resolv\n' >/etc/dnsmasq.conf
systemctl restart dnsmasq.service

cd /etc/one
sed -i 's,^#ONEGATE_ENDPOINT.*,ONEGATE_ENDPOINT = "http://172.16.100.1:5030",' oned.conf
sed -i 's/^:host: .*/:host: 172.16.100.1/' onegate-server.conf
sed -i -E 's/^SCHED_INTERVAL *=.*/SCHED_INTERVAL = 10/' sched.conf
sed -i 's/^:keep_empty_bridge: .*/:keep_empty_bridge: true/' /var/lib/one/remotes/etc/vnm/OpenNebulaNetwork.conf
printf '\nDenyUsers *@172.16.100.*\n' >>/etc/ssh/sshd_config
su oneadmin -c 'ssh-keyscan localhost >~/.ssh/known_hosts' 2>/dev/null
