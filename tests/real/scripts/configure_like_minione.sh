#!/bin/sh
# What miniONE 6.10 sets up around the packages, in its order. The machine began with 6.8.
#
# Left out: Docker, Terraform and Ansible for edge clusters, the marketplace's image, AppArmor, and
# the Ruby Sunstone itself.
set -eu

# A bridge for the VMs, with NAT and DNS. The lab's machines have no network manager.
ip link add minionebr type bridge
ip address add 172.16.100.1/24 dev minionebr
ip link set minionebr up
sysctl -q -w net.ipv4.ip_forward=1
echo net.ipv4.ip_forward=1 >>/etc/sysctl.conf
iptables --table nat -A POSTROUTING -s 172.16.100.0/24 ! -d 172.16.100.0/24 -j MASQUERADE
printf 'interface=minionebr,lo\nbind-interfaces\nno-resolv\n' >/etc/dnsmasq.conf
systemctl restart dnsmasq.service

# Up to 6.8 it gave each network driver two hooks for Firecracker. These load the same library.
cd /var/lib/one/remotes/vnm
for hook in */pre.d */clean.d; do
    install -o oneadmin -g oneadmin /dev/stdin "$hook/firecracker" <<'HOOK'
#!/usr/bin/env ruby
require_relative '../../command'
STDIN.read
hypervisor = 'qemu'
exit 0 if hypervisor != 'firecracker'
HOOK
done

cd /etc/one
sed -i 's,^#ONEGATE_ENDPOINT.*,ONEGATE_ENDPOINT = "http://172.16.100.1:5030",' oned.conf
sed -i 's/^:host: .*/:host: 172.16.100.1/' onegate-server.conf
sed -i 's/^:keep_empty_bridge: .*/:keep_empty_bridge: true/' /var/lib/one/remotes/etc/vnm/OpenNebulaNetwork.conf
sed -i -E 's/^SCHED_INTERVAL *=.*/SCHED_INTERVAL = 10/' sched.conf

# For Sunstone on port 80. Every Ruby process has the capability, also the drivers.
setcap cap_net_bind_service=+ep "$(readlink -f /usr/bin/ruby)"

printf 'Host 172.16.100.*\n   StrictHostKeyChecking no\n   UserKnownHostsFile=/dev/null\n' |
    su oneadmin -c 'umask 077; cat >>~/.ssh/config'
printf '\nDenyUsers *@172.16.100.*\n' >>/etc/ssh/sshd_config
su oneadmin -c 'ssh-keyscan localhost "$(hostname)" >~/.ssh/known_hosts' 2>/dev/null
