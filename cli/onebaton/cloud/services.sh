# shellcheck shell=bash
# Print the listening ports, OpenNebula's units, and enabled leader services that are not running.
source ../node/inspection/listening.sh

listening | sed 's/^/port\t/'
find /lib/systemd/system/ /etc/systemd/system -maxdepth 1 -name 'opennebula*.service' -printf 'unit\t%f\n'
for unit in opennebula-flow.service opennebula-gate.service; do
  if systemctl is-enabled --quiet $unit 2>/dev/null && ! systemctl is-active --quiet $unit; then
    printf 'down\t%s\n' $unit
  fi
done
# From OpenNebula 7.0 on the drivers need a library of the node packages.
if grep -q -s load_opennebula_paths /var/lib/one/remotes/im/kvm.d/monitord-client.rb; then
  printf 'library\tload_opennebula_paths\n'
fi
printf 'machine\t%s\n' "$(uname -n)"
