# shellcheck shell=bash
# Unpack an archive of configuration files on standard input, and remove others.
: "${removed?}"  # their paths, a line each
: "${needs_restart:?}"  # yes: services that run have read the former files
source ../node/service/unit.sh

cd / || exit
# See present_conf.sh.
basis=etc/one/oned.conf.onebaton-dist
if [ ! -e $basis.former ]; then
  former=etc/one/oned.conf
  if [ -e $basis ] && [ -e var/lib/onebaton/cluster ]; then former=$basis; fi
  cp -p $former $basis.new
  mv -f $basis.new $basis.former
fi
if [ "$needs_restart" = yes ] && oned_runs; then instance > $outdated; fi
while read -r file; do
  [ -z "$file" ] || rm -f "/$file"
done <<< "$removed"
[ -e $basis ] || cp -p $basis.former $basis
before=$(readlink -f /etc/localtime)
tar -x -p --no-overwrite-dir -f -
# Newer systems have no legacy names, such as US/Eastern, without the package tzdata-legacy.
if [ -L /etc/localtime ] && [ ! -e /etc/localtime ]; then
  zone=$(readlink /etc/localtime)
  zone=$(awk -v name="${zone##*zoneinfo/}" '$1 == "L" && $3 == name { print $2 }' /usr/share/zoneinfo/tzdata.zi)
  [ -n "$zone" ] || { echo "the image does not know the time zone $(readlink /etc/localtime)" >&2; exit 1; }
  ln -s -f "/usr/share/zoneinfo/$zone" /etc/localtime
fi
zone=$(readlink -f /etc/localtime)
if [ "$zone" != "$before" ]; then
  if [[ -e /etc/timezone && $zone == *zoneinfo/* ]]; then echo "${zone##*zoneinfo/}" > /etc/timezone; fi
  # They read the time zone only when they start.
  systemctl daemon-reload
  systemctl --no-block try-restart cron.service 2>/dev/null || true
fi
if [ "$needs_restart" = yes ]; then
  systemctl --no-block try-restart opennebula-{fireedge,hem,scheduler,sunstone}.service 2>/dev/null || true
fi
