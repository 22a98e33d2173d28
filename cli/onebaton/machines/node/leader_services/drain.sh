# shellcheck shell=bash
# For cut_off.sh: lets the leader's services answer their requests, and kills them.
source ports.sh

# drain_services SECONDS: new connections have to be dropped already. The API still serves.
#
# OneFlow works on after its answer, for instance to create a service's VMs. So it has to be asleep
# too, and no call from this machine may be in progress.
drain_services() {
  local ports flow filter quiet=0 look
  ports=$(list_service_ports | awk '$1 != "fireedge" { print $2 }' | paste -s -d '|')
  [ -n "$ports" ] || return 0
  filter="sport = :${ports//|/ or sport = :} or ( sport = :${port:?} and dst 127.0.0.1 )"
  flow=$(systemctl show -p MainPID --value opennebula-flow.service)
  for look in $(seq $(($1 * 40))); do
    quiet=$((quiet + 1))
    # A connection that is never used is not waited for long.
    if has_connection "$([ "$look" -gt 10 ] || echo 'connecting|')waiting" "$filter" "($ports|$port)" ||
      grep -q -s ') R ' "/proc/$flow"/task/*/stat
    then
      quiet=0
    fi
    [ $quiet -lt 2 ] || break
    sleep 0.015
  done
  kill_leader_services
}
