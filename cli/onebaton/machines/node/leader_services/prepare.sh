# shellcheck shell=bash
# Start keep_ready.sh, and wait until the services are ready. Prints those that are not.
: "${keep_ready:?}" "${clean_up:?}" "${await_lead:?}" "${wait_s:?}"
source standby.sh

units=$(list_leader_units)
[ -n "$units" ] || exit 0

# Print the units that have yet to load, to subscribe to oned's events, or to listen.
list_unready() {
  local name web_port
  for name in $services; do
    [ -e "$standby/ready/$name" ] || echo "opennebula-${name#one}.service"
  done
  if [[ $units == *-hem.service* ]] && oned_runs && [ -z "$(ss -Htn state established "dport = :$events_port")" ]; then
    echo opennebula-hem.service
  fi
  web_port=$(find_service_port fireedge)
  if [ -n "$web_port" ] && systemctl is-active --quiet opennebula-fireedge.service &&
    [ -z "$(ss -Hltn "sport = :$web_port")" ]
  then
    echo opennebula-fireedge.service
  fi
}

services=$(list_loadable "$units" | sed -E 's/opennebula-(.*)\.service/one\1/')
events_port=$(sed -n -E 's/^:subscriber_endpoint:.*:([0-9]+).*/\1/p' /etc/one/onehem-server.conf 2>/dev/null) || true
events_port=${events_port:-2101}

systemctl stop onebaton-services.service 2>/dev/null || true
install -d -m 0755 $standby
install -d -m 1777 $standby/loaded $standby/ready
install -m 0644 /dev/stdin $standby/services <<< "$services"
install -m 0644 /dev/stdin $standby/await_lead.rb <<< "$await_lead"
echo "$keep_ready" > $standby/keep_ready.sh
echo "$clean_up" > $standby/clean_up.sh
systemd-run --quiet --collect --unit onebaton-services --description "Keep the leader's services ready" \
  -p RuntimeDirectory=onebaton-services -p "ExecStopPost=/bin/bash --norc $standby/clean_up.sh" \
  -E PATH="$PATH" -E LC_ALL=C -E DEADLINE_FACTOR="${DEADLINE_FACTOR:-1}" \
  bash --norc -euo pipefail $standby/keep_ready.sh
start_web_services

# Polls compete with the services' start, so the other checks wait until these files exist.
has_loaded() {
  local name
  for name in $services; do [ -e "$standby/ready/$name" ] || return 1; done
  [ -e $standby/started ]
}
until has_loaded && [ -z "$(list_unready)" ]; do
  [ $SECONDS -lt "$wait_s" ] || break
  sleep 0.2
done
list_unready
