# shellcheck shell=bash
# Keep the leader's services ready on the next leader, and release them when it leads. Runs as a unit
# of its own, so that it does not depend on onebaton.
#
# OneFlow and OneGate wait with their code loaded. The hook manager runs: it only gets events once
# this server leads, and an event without a subscriber is lost. Until a service listens, the resets
# that refuse its clients are dropped, so they connect again.
: "${vips:?}" "${address:?}" "${port:?}" "${database:?}" "${limit_s:?}"
source standby.sh
source ../database/sqlite.sh

read_hooks() { sql "$database" -e 'SELECT body FROM hook_pool ORDER BY oid' 2>/dev/null | md5sum || true; }
# Print the ten users with the most running guests that can call OneGate.
list_owners() {
  sql "$database" -e "SELECT u.name FROM vm_pool v JOIN user_pool u ON u.oid = v.uid
    WHERE v.state = 3 AND v.body LIKE '%<ONEGATE_ENDPOINT>%'
    GROUP BY u.name ORDER BY COUNT(*) DESC LIMIT 10" 2>/dev/null || true
}

trap '' PIPE
watch_addresses
ports=$(list_service_ports | cut -d ' ' -f 2 | paste -s -d ,)
# Only a refusal has no sequence number. A client of the former leader's connection gets its reset.
nft "add table inet onebaton_services
  add chain inet onebaton_services output { type filter hook output priority 0; }
  add rule inet onebaton_services output tcp sport { $ports } tcp flags & rst == rst tcp sequence 0 drop" || true

units=$(list_leader_units)
early=$(list_loadable "$units")
for name in $early; do
  mkdir -p "/run/systemd/system/$name.d"
  printf '[Service]\nEnvironment=RUBYOPT=-r%s\n' $standby/await_lead.rb > "/run/systemd/system/$name.d/onebaton-standby.conf"
done
[[ $units != *-hem.service* ]] || early+=' opennebula-hem.service'
systemctl daemon-reload
list_owners | install -m 0644 /dev/stdin $standby/owners
hooks=$(read_hooks)
read_status
role_at_start=$role
# Without their dependencies: oned may still be starting, and the hook manager would start OneKS.
start_early() { xargs -r systemctl "$1" --job-mode=ignore-dependencies <<< "$early" || true; }
xargs -r systemctl reset-failed <<< "$units" 2>/dev/null || true
start_early restart
touch $standby/started

until wait_for_lead 1; do
  [ $SECONDS -lt "$limit_s" ] || exit 0
  # An oned that starts runs the follower's hook, which stops them.
  start_early start
done
touch $standby/leads
xargs -r systemctl start --no-block <<< "$units" || true
# The hook manager reads the hooks only at its start, and asks a silent oned for only 150 s.
if [ "$(read_hooks)" != "$hooks" ] || [[ -z $role_at_start && $SECONDS -gt 140 ]]; then
  systemctl try-restart --no-block opennebula-hem.service
fi
stop_services_if_deposed
