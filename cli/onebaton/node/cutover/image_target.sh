# shellcheck shell=bash
# Print the ssh host keys of a node that is to receive images, or nothing if it cannot store any now:
# a stand-by's fence blocks its network file systems until the cut.
: "${directories?}"  # that will be copied, a line each; oneadmin may be unable to create them
if nft list table inet onebaton_held &>/dev/null &&
  findmnt -t nfs,nfs4,cifs,ceph,fuse.glusterfs >/dev/null
then
  exit 0
fi
while IFS= read -r directory; do
  if [[ -n $directory && $directory != /var/lib/one/* && ! -e $directory ]]; then
    install -d -o oneadmin -g oneadmin -m 0755 "$directory"
  fi
done <<< "$directories"
cat /etc/ssh/ssh_host_*_key.pub
