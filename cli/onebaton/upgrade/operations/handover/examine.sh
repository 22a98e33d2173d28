# shellcheck shell=bash
# Print why this leader's drivers cannot outlive it, if so, and whether hypervisors log in to it at
# a virtual IP.
: "${vips:?}"
source find_drivers.sh
source ../../../machines/node/inspection/read_conf.sh
source ../../../machines/image/driver_messages.sh

echo "messages=$(list_driver_messages)"
[ -n "$drivers" ] || echo "obstacle=oned runs no drivers"
for driver in $drivers; do
  # Without the names of its threads, nothing shows when it has finished.
  grep -q -s '^OpenNebulaDriv' "/proc/${driver#*:}"/task/*/comm ||
    echo "obstacle=its driver one_${driver%:*} is of an unknown kind"
done
if [ -n "$drivers" ]; then
  driver=${drivers##*:}
  if ! variables=$(as_owner "$driver" cat "/proc/$driver/environ" | tr '\0' '\n'); then
    echo "obstacle=the environment of its drivers cannot be read"
  elif grep -q -i -E '^(ONE_XMLRPC=|ONEAPI_PROTOCOL=grpc)' <<< "$variables"; then
    echo "obstacle=ONE_XMLRPC or ONEAPI_PROTOCOL ties its drivers to one endpoint"
  fi
fi
endpoint=/var/lib/one/.one/one_endpoint
if [ -e $endpoint ] && [ ! $endpoint -ef /run/onebaton-relay/endpoint ]; then
  echo "obstacle=$endpoint ties its drivers to one endpoint"
fi
name=$(hostname_setting /etc/one/oned.conf)
addresses=$(timeout 5 getent ahostsv4 "${name:-$HOSTNAME}" | cut -d ' ' -f 1) || true
# Another name than the machine's own may lead the hypervisors there, if it is not resolved here.
if [[ -z $addresses && ${name:-$HOSTNAME} != "$HOSTNAME" ]]; then echo "is_at_vip=yes"; fi
for address in $addresses; do
  [[ " $vips " != *" $address "* ]] || echo "is_at_vip=yes"
done
