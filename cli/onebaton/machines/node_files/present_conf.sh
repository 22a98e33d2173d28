# shellcheck shell=bash
# Print oned.conf, its former and its present basis, monitord.conf, and the node's database password
# if it has one, each as a line of base64.
#
# The basis is the image's oned.conf with the changes that the node has inherited. The former one
# differs if further changes have arrived since oned.conf was written (write_configuration.sh).
cd /etc/one || exit
basis=oned.conf.onebaton-dist
if [ ! -e $basis ]; then
  cp -p oned.conf $basis.new
  mv -f $basis.new $basis
fi
former=$basis
if [ -e $basis.former ]; then
  former=$basis.former
elif [ ! -e /var/lib/onebaton/cluster ] || [ /run/onebaton-outdated -nt oned.conf ]; then
  # Earlier versions of onebaton kept no former basis.
  former=oned.conf
fi
for file in oned.conf $former $basis monitord.conf; do base64 -w 0 "$file"; echo; done
base64 -w 0 /var/lib/onebaton/db-password 2>/dev/null || true; echo
