#!/bin/sh
# Other people's software on a front-end: keepalived for the further ADDRESS, and the package of a
# storage driver "acme". Its scripts need a library, and then run those of OpenNebula's own drivers.
set -eu
: "${ADDRESS:?}"
umask 022

DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends keepalived </dev/null
printf 'vrrp_instance portal {\n interface eth0\n virtual_router_id 17\n virtual_ipaddress {\n  %s/32\n }\n}\n' \
    "$ADDRESS" >/etc/keepalived/keepalived.conf
systemctl restart keepalived.service

mkdir -p /tmp/acme/DEBIAN /tmp/acme/usr/lib/one/ruby
cd /tmp/acme
printf 'Package: opennebula-addon-acme\nVersion: 1.0\nArchitecture: all\nMaintainer: -\nDescription: -\n' >DEBIAN/control
echo 'exec(*ARGV)' >usr/lib/one/ruby/acme_driver.rb
for script in /var/lib/one/remotes/tm/ssh/* /var/lib/one/remotes/datastore/fs/*; do
    printf '#!/bin/sh\nexec ruby /usr/lib/one/ruby/acme_driver.rb %s "$@"\n' "$script" |
        install -D /dev/stdin ".${script%/*/*}/acme/${script##*/}"
done
dpkg-deb --build . ../acme.deb
dpkg --install ../acme.deb

sed -i -E '/^ *ARGUMENTS/ s/(-d dummy,[^ "]*)/\1,acme/' /etc/one/oned.conf
cat >>/etc/one/oned.conf <<'CONF'
TM_MAD_CONF = [ NAME = "acme", LN_TARGET = "SYSTEM", CLONE_TARGET = "SYSTEM", SHARED = "NO" ]
DS_MAD_CONF = [ NAME = "acme", REQUIRED_ATTRS = "", PERSISTENT_ONLY = "NO" ]
CONF
