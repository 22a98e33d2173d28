#!/bin/sh
# Edits a hook, Ceph's keyring and oned.conf. MARK is a number, and the new first port of VNC.
set -eu
: "${MARK:?}"

for file in /var/lib/one/remotes/hooks/billing.sh /etc/ceph/ceph.client.libvirt.keyring; do
    echo "# edited $MARK" >>"$file"
done
sed -i -E "/^VNC_PORTS/,/\]/ s/^( *START *= *)[0-9]+/\1$MARK/" /etc/one/oned.conf
