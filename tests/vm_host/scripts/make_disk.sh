#!/bin/bash
# Makes DISK of the installed system in TREE: a server at ADDRESS with a bond, ufw, an NFS mount with
# root_squash, and the podman image on standard input. Sending that to the machine would take minutes.
set -euo pipefail
: "${TREE:?}" "${DISK:?}" "${ADDRESS:?}" "${PUBLIC_KEY:?}"

root=$DISK.files
rm -rf "$root" "$DISK"
trap 'rm -rf "$root"' EXIT
cp -al "$TREE" "$root"
cd "$root"
# The files are hard links to those of TREE.
put() { rm -f "$1"; install -D -m 0644 /dev/stdin "$1"; }

storage=$root/var/lib/containers/storage scratch=$(mktemp -d)
podman --root "$storage" --runroot "$scratch" --tmpdir "$scratch" --storage-driver overlay \
    --storage-opt overlay.skip_mount_home=true load --quiet
rm -rf "$scratch" "$storage"/{libpod,db.sql,defaultNetworkBackend}

put etc/hostname <<<server
put etc/hosts <<<'127.0.0.1 localhost server'
put etc/resolv.conf </dev/null
systemd-id128 new | put etc/machine-id
put root/.ssh/authorized_keys <<<"$PUBLIC_KEY"
put etc/ssh/sshd_config.d/lab.conf <<<$'KexAlgorithms curve25519-sha256\nPerSourcePenalties no'

put etc/systemd/network/bond0.netdev <<<$'[NetDev]\nName=bond0\nKind=bond\n[Bond]\nMode=active-backup'
put etc/systemd/network/eth0.network <<<$'[Match]\nName=eth0\n[Network]\nBond=bond0'
put etc/systemd/network/bond0.network <<END
[Match]
Name=bond0
[Network]
Address=$ADDRESS/24
LinkLocalAddressing=no
END
systemctl --quiet --root . enable systemd-networkd.service
systemctl --quiet --root . mask apt-daily{,-upgrade}.timer e2scrub_reap.service podman-auto-update.{service,timer}

install -d -o 9869 -g 9869 -m 0750 srv/export srv/export/1
install -d -m 0777 srv/isos
put etc/exports <<<'/srv/export 127.0.0.1(rw,root_squash,no_subtree_check)'
put etc/nfs.conf <<<$'[nfsd]\ngrace-time=10\nlease-time=10'
put etc/fstab <<<'127.0.0.1:/srv/export /mnt/one nfs4 defaults 0 0'

mke2fs -q -t ext4 -E lazy_itable_init=0 -d "$root" "$DISK" 20G
