# shellcheck shell=bash
# Isolate a rehearsal's node before it gets a secret. Standard input has an archive (isolation.py).
: "${outside:?}" "${port:?}"  # an API to test the fence with
source ../../machines/node/access/connect.sh
source ../../machines/node/access/errors.sh

# A virtual machine may have shares of its host, and mounts of its image.
shared='virtiofs,9p,nfs,nfs4,cifs,smb3,ceph,fuse.ceph,glusterfs,fuse.glusterfs,gfs2,ocfs2'
[ ! -e /etc/fstab ] || sed -i -E "\\%^\S+\s+\S+\s+(${shared//,/|})\s% d" /etc/fstab
umount --all --lazy --types $shared

(umask 022; tar -x -m -f - -C /)
nft -f /etc/onebaton/isolation.nft
if can_connect 1 "$outside" "$port" 2>/dev/null; then
  fail isolation-leaks "the rehearsal's node {host} reaches $outside through its fence" \
    'Check nftables on the node (`nft list ruleset`). It has none of the secrets yet.'
fi
