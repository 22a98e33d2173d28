# shellcheck shell=bash
# On a trial instance: print what it lacks of a node on AWS, and fail if there is anything.
: "${interface:?}"

status=0
if ! mountpoint -q /var/lib/mysql; then
  echo "the data disk is not mounted at /var/lib/mysql"
  journalctl --boot --quiet --output=cat --lines=8 --unit=onebaton-data-disk.service
  status=1
fi
names=$(ip -o link show | awk -F '[:@] *' '{ printf " %s", $2 }')
if [[ "$names " != *" $interface "* ]]; then
  echo "there is no network interface $interface, only:$names"
  status=1
fi
exit $status
