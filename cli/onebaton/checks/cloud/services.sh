# shellcheck shell=bash
# Print the listening ports, OpenNebula's units, and the leader's services that run or should.
source ../../machines/node/inspection/listening.sh
source ../../machines/node/leader_services/ports.sh

listening | sed 's/^/port\t/'
find /lib/systemd/system/ /etc/systemd/system -maxdepth 1 -name 'opennebula*.service' -printf 'unit\t%f\n'
# By default they listen only on the loopback. One that crashes at its start is active most of the time.
for name in flow gate form ks; do
  unit=opennebula-$name.service
  port=$(find_service_port one$name)
  if systemctl is-active --quiet $unit && [[ -z $port || -n $(ss -Hltn "sport = :$port") ]]; then
    printf 'running\t%s\n' $unit
  elif systemctl is-enabled --quiet $unit 2>/dev/null ||
    [ -e /etc/systemd/system/opennebula-hem.service.d/onebaton-$name.conf ]; then
    printf 'down\t%s\n' $unit
  fi
done
systemctl list-units --state=failed --plain --no-legend 'opennebula*.service' | awk '{ print "failed\t" $1 }'
# From OpenNebula 7.0 on the drivers need a library of the node packages.
if grep -q -s load_opennebula_paths /var/lib/one/remotes/im/kvm.d/monitord-client.rb; then
  printf 'library\tload_opennebula_paths\n'
fi
printf 'machine\t%s\n' "$(uname -n)"
