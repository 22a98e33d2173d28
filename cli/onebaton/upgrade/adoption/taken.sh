# shellcheck shell=bash
# Print the addresses, and "FIRST COUNT" for ranges, that are taken in this machine's subnet: by a
# machine that answers now, by a hypervisor, or by a virtual network of the zone.
: "${addresses:?}" "${database:?}"
source ../../machines/node/database/sqlite.sh

for address in $addresses; do
  # One packet to the port `discard`. The address's owner answers ARP, even behind a firewall.
  { echo > "/dev/udp/$address/9"; } 2>/dev/null || true
done
names=$(sql "$database" -e 'SELECT name FROM host_pool' 2>/dev/null || true)
# shellcheck disable=SC2086 # several names
[ -z "$names" ] || getent ahostsv4 $names | awk '{print $1}' | sort -u || true
sql "$database" -e "SELECT ExtractValue(body, '/VNET/AR_POOL/AR/IP'),
  ExtractValue(body, '/VNET/AR_POOL/AR[IP]/SIZE') FROM network_pool" 2>/dev/null |
  awk -F '\t' '{ n = split($1, first, " "); split($2, count, " ")
    for (i = 1; i <= n; i++) print first[i], count[i] }' || true
sleep 3
ip -4 neigh show | awk '/lladdr/ && !/FAILED/ {print $1}'
