# shellcheck shell=bash
# Read oned.conf, monitord.conf, the database password, the zone's servers for the next start of
# oned, the cluster's name and the supervisor's settings, each as a line of base64, and replace each
# file atomically.
: "${hook:?}" "${interfaces:?}"
source ../node/access/errors.sh
fail_hook() {
  fail hook-unusable "{host} could not take the virtual IP if its server led" \
    'Correct `interface` in zone.vip and zone.more_vips, or add the hook to the image with a script in image.scripts and bake again.' "$1"
}
umask 077
if [ ! -e "$hook" ]; then fail_hook "there is no $hook"; fi
for interface in $interfaces; do
  if [ ! -e "/sys/class/net/$interface" ]; then
    fail_hook "there is no interface $interface, but $(echo /sys/class/net/* | sed 's,/sys/class/net/,,g')"
  fi
done
mkdir -p /var/lib/onebaton
put() {
  base64 -d > "$1.new"
  chown "$2" "$1.new"
  chmod "$3" "$1.new"
  mv -f "$1.new" "$1"
}
read -r oned; read -r monitord; read -r password; read -r known; read -r cluster; read -r supervisor
put /var/lib/onebaton/db-password root:root 0600 <<< "$password"
put /etc/one/monitord.conf root:oneadmin 0640 <<< "$monitord"
put /var/lib/onebaton/known-servers.next root:root 0644 <<< "$known"
put /etc/one/oned.conf root:oneadmin 0640 <<< "$oned"
put /var/lib/onebaton/cluster root:root 0644 <<< "$cluster"
put /var/lib/onebaton/supervisor.json root:root 0644 <<< "$supervisor"
rm -f /etc/one/oned.conf.onebaton-dist.former
