# shellcheck shell=bash
# Start the leader's services whenever this node becomes the leader. Runs as onebaton-leader.service.
: "${vips:?}" "${address:?}" "${port:?}"
source leading.sh

trap '' PIPE
watch_addresses
while true; do
  wait_for_lead 60 || continue
  list_leader_units | xargs -r systemctl start --no-block || true
  stop_services_if_deposed
  while [ -n "$(held_vips)" ]; do wait_for_address 60; done
done
