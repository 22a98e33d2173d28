# shellcheck shell=bash
# Print the package's oned.conf, monitord.conf, and the node's database password if it has one, each
# as a line of base64.
#
# The package's oned.conf is copied the first time. Every configuration starts from that copy, so
# that nothing of an earlier one remains.
cd /etc/one || exit
if [ ! -e oned.conf.onebaton-dist ]; then
  cp -p oned.conf oned.conf.onebaton-dist.new
  mv -f oned.conf.onebaton-dist.new oned.conf.onebaton-dist
fi
base64 -w 0 oned.conf.onebaton-dist; echo
base64 -w 0 monitord.conf; echo
base64 -w 0 /var/lib/onebaton/db-password 2>/dev/null || true; echo
