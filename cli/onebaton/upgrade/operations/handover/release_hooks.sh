# shellcheck shell=bash
# When a spooler has ended: let the hook manager be stopped again, and stop it unless this machine leads.
: "${id:?}" "${vips:?}"
source ../../../machines/node/service/unit.sh

rm "/run/systemd/system/opennebula-hem.service.d/onebaton-drivers-$id.conf" 2>/dev/null || exit 0
systemctl daemon-reload
[ -n "$(held_vips)" ] || [ -d /run/onebaton-services ] || systemctl stop --no-block opennebula-hem.service
