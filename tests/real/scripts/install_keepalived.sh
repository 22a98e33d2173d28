#!/bin/sh
# Runs keepalived on a front-end, for the further ADDRESS.
set -eu
: "${ADDRESS:?}"
umask 022

DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends keepalived </dev/null
printf 'vrrp_instance portal {\n interface eth0\n virtual_router_id 17\n virtual_ipaddress {\n  %s/32\n }\n}\n' \
    "$ADDRESS" >/etc/keepalived/keepalived.conf
systemctl restart keepalived.service
