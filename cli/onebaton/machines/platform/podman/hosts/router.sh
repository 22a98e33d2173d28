# shellcheck shell=bash
# The router between a host's network and its clones: `attach PORT` connects a node's veth pair to
# its clone's bridge, and `clean` removes what no node uses any more.
#
# The router is a network namespace of its own. So the host forwards nothing, has no interface that a
# clone could reach, and cannot remove the fence by reloading its own firewall.
: "${bridge:?}" "${bridge_address:?}" "${own_address:?}"
: "${clients:?}"  # address ranges, separated by commas
source network.sh

set -euo pipefail
mkdir -p "${runtime%/*}"
exec 9< "${runtime%/*}"
flock 9

create_router() {
  remove_namespace
  create_namespace
  if ! inside arping -q -D -c 2 -w 2 -I eth0 "$own_address"; then
    echo "clones.router.address: $own_address is in use"
    exit 1
  fi
  # A neighbour may still have the MAC address of an earlier router.
  for_each_link add_address 9<&-
  inside nft -f - <<'RULES'
table inet router {
  chain input { type filter hook input priority 0; policy accept; iifname != "eth0" drop; }
  chain forward { type filter hook forward priority 0; policy drop; oifname "clone*" accept; iifname "clone*" accept; }
}
RULES
  inside sysctl -q -w net.ipv4.ip_forward=1
  touch "$runtime/ready"
}

# A clone only answers, and only to its clients. The rules precede the bridge.
attach() {
  [ -e "$runtime/ready" ] && inside ip link show eth0 &>/dev/null || create_router
  inside nft -f - <<RULES
table inet $bridge
delete table inet $bridge
table inet $bridge {
  set clients { type ipv4_addr; flags interval; auto-merge; elements = { $clients } }
  chain forward {
    type filter hook forward priority 0; policy accept;
    iifname "$bridge" oifname "$bridge" accept
    iifname "eth0" oifname "$bridge" ip saddr @clients accept
    iifname "$bridge" oifname "eth0" ip daddr @clients ct direction reply accept
    iifname "$bridge" drop
    oifname "$bridge" drop
  }
}
RULES
  # With a MAC address of its own, it keeps that when its ports change.
  inside ip link show "$bridge" &>/dev/null || inside ip link add "$bridge" address 02:00:00:00:00:01 up type bridge
  inside ip address replace "$bridge_address" dev "$bridge"
  ip link set "$1" netns "$runtime/net"
  inside ip link set "$1" master "$bridge" up
}

clean() {
  if [ -z "$(inside ip link show master "$bridge" 2>/dev/null)" ]; then
    inside ip link del "$bridge" 2>/dev/null || true
    inside nft delete table inet "$bridge" 2>/dev/null || true
  fi
  [ -n "$(inside ip link show type bridge 2>/dev/null)" ] || remove_namespace
}

"$@"
