# shellcheck shell=bash
# Print the name by which hypervisors log in to this machine, after "set" if oned.conf is final, or
# after "planned" if onebaton has yet to write it. Then the machine's public ssh host keys.
source ../../machines/node/inspection/read_conf.sh

if [ -e /var/lib/onebaton/first-boot.done ] && [ ! -e /var/lib/onebaton/cluster ]; then
  conf=/etc/one/oned.conf
  [ ! -e $conf.onebaton-dist ] || conf=$conf.onebaton-dist
  echo "planned $(hostname_setting $conf)"
else
  # Without the setting, oned takes the canonical name of its machine.
  name=$(hostname_setting /etc/one/oned.conf)
  [ -n "$name" ] || name=$(timeout $((5 * ${DEADLINE_FACTOR:-1})) getent ahosts "$HOSTNAME" | awk 'NR == 1 { print $3 }') || true
  echo "set ${name:-$HOSTNAME}"
fi
awk '{ print $1, $2 }' /etc/ssh/ssh_host_*_key.pub
