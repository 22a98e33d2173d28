#!/bin/sh
# Gives libvirt the key of Ceph's user, as the secret with the id SECRET.
set -eu
: "${SECRET:?}"

keyring=/etc/ceph/ceph.client.libvirt.keyring
chown oneadmin: "$keyring"
cat >/tmp/secret.xml <<XML
<secret ephemeral='no' private='no'>
  <uuid>$SECRET</uuid>
  <usage type='ceph'><name>client.libvirt secret</name></usage>
</secret>
XML
virsh secret-define /tmp/secret.xml </dev/null
awk '$1 == "key" { print $3 }' "$keyring" >/tmp/secret.key
virsh secret-set-value "$SECRET" --file /tmp/secret.key </dev/null
rm /tmp/secret.xml /tmp/secret.key
