# shellcheck shell=bash

# Print the ports of OpenNebula's installed services. They listen only once the server runs, or leads.
list_own_ports() {
  local pair
  echo "${port:-2633}" 2634 2101 2102 4124
  for pair in gate:onegate flow:oneflow form:oneform ks:oneks fireedge:fireedge sunstone:sunstone; do
    [ -e "/lib/systemd/system/opennebula-${pair%:*}.service" ] || continue
    awk '$1 ~ /^:?(vnc_proxy_)?port:$/ { gsub(/[^0-9]/, "", $2); print $2 }' "/etc/one/${pair#*:}-server.conf" 2>/dev/null || true
  done
}
