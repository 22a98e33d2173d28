#!/bin/sh
# Starts Ceph at ADDRESS, with one OSD in memory, the pool "one" and the user "libvirt".
set -eu
: "${ADDRESS:?}"

cluster=$(cat /proc/sys/kernel/random/uuid)
cat >/etc/ceph/ceph.conf <<CONF
[global]
fsid = $cluster
mon_host = $ADDRESS
osd_objectstore = memstore
memstore_device_bytes = 8589934592
osd_pool_default_size = 1
osd_pool_default_pg_autoscale_mode = off
mgr_initial_modules = status
CONF
admin=/etc/ceph/ceph.client.admin.keyring
ceph-authtool --create-keyring "$admin" --gen-key --name client.admin \
    --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *'
ceph-authtool --create-keyring /tmp/monitor --gen-key --name mon. --import-keyring "$admin"
monmaptool --create --add a "$ADDRESS" --fsid "$cluster" /tmp/map
mkdir -p /var/lib/ceph/mon/ceph-a /var/lib/ceph/mgr/ceph-a /var/lib/ceph/osd/ceph-0 /run/ceph
ceph-mon --mkfs --id a --monmap /tmp/map --keyring /tmp/monitor
systemd-run --quiet ceph-mon --foreground --id a

ceph auth get-or-create mgr.a mon 'allow profile mgr' osd 'allow *' >/var/lib/ceph/mgr/ceph-a/keyring
systemd-run --quiet ceph-mgr --foreground --id a
osd=$(cat /proc/sys/kernel/random/uuid)
ceph osd new "$osd"
ceph auth get-or-create osd.0 mon 'allow profile osd' mgr 'allow profile osd' osd 'allow *' \
    >/var/lib/ceph/osd/ceph-0/keyring
ceph-osd --mkfs --id 0 --osd-uuid "$osd"
systemd-run --quiet ceph-osd --foreground --id 0

ceph osd pool create one 8
rbd pool init one
ceph auth get-or-create client.libvirt mon 'profile rbd' osd 'profile rbd pool=one' \
    mgr 'profile rbd pool=one' >/etc/ceph/ceph.client.libvirt.keyring
# The directory of the backup datastore.
install -d -o oneadmin -g oneadmin /var/lib/one/datastores
