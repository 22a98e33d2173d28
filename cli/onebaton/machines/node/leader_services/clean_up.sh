# shellcheck shell=bash
# Undo keep_ready.sh, however it has ended. The services keep running only on a leader.
: "${vips:?}"
source standby.sh

nft delete table inet onebaton_services 2>/dev/null || true
[ -n "$(held_vips)" ] || stop_leader_services
rm -f /run/systemd/system/opennebula-*.service.d/onebaton-standby.conf
systemctl daemon-reload
