# shellcheck shell=bash
# After the package step: restart libvirt, and wait until oneadmin can use it. Domains keep running.

# The drivers of the new release run here now (hold_drivers.sh).
if [ "$(readlink /usr/local/bin/rsync)" = /var/lib/onebaton-held/rsync ]; then rm /usr/local/bin/rsync; fi
rm -rf /var/lib/onebaton-held

command -v virsh >/dev/null || exit 0  # a host of containers
systemctl daemon-reload
# A host has either the monolithic daemon or the modular ones, and the package may have switched.
for unit in libvirtd.service virtqemud.service; do
  if systemctl is-active --quiet $unit || systemctl is-failed --quiet $unit; then systemctl restart $unit; fi
done
deadline=$((SECONDS + 120 * DEADLINE_FACTOR))
until output=$(runuser -u oneadmin -- virsh --connect qemu:///system list 2>&1); do
  if [ $SECONDS -ge $deadline ]; then
    # one-deploy masks the modular daemon, so a package that switches to it would leave none.
    masked=$(systemctl list-unit-files --state=masked --no-legend 'libvirtd*' 'virtqemud*' | awk '{ print $1 }' | xargs || true)
    echo "$output${masked:+ (masked: $masked; unmask and start either libvirtd or virtqemud)}" >&2
    exit 1
  fi
  sleep 1
done
