# shellcheck shell=bash
# Print the ssh host keys of a node that is to receive images, or nothing if it cannot store any now:
# a stand-by's fence blocks its network file systems until the cut.
if nft list table inet onebaton_held &>/dev/null &&
  findmnt -t nfs,nfs4,cifs,ceph,fuse.glusterfs >/dev/null
then
  exit 0
fi
cat /etc/ssh/ssh_host_*_key.pub
