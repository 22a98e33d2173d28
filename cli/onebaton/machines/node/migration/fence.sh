# shellcheck shell=bash
# Block all but inbound ssh, for all users: drivers would ssh to hypervisors; helpers run as root.
#
# The rules match only ports, because connection tracking is not available everywhere. They allow
# what a machine needs to keep its address (DHCP, neighbour discovery) and time (NTP): a fence may
# stay for days, and a clock that jumps by seconds afterwards would start an election.
#
# A second run replaces the rules atomically.
: "${table:?}" "${port:?}" "${ssh_port:?}"
# Addresses with an API, to test the fence with.
: "${outside?}"
source ../access/connect.sh
source ../access/errors.sh

! compgen -G '/run/onebaton-drivers-*' >/dev/null ||
  refuse drivers-running "{host} is not fenced: a former leader's drivers still work there" \
    'Run `onebaton recover`, which waits for them. Then run the same command again.'
nft -f - <<RULES
table inet $table
delete table inet $table
table inet $table {
  chain out {
    type filter hook output priority -10; policy accept;
    oifname "lo" accept
    tcp sport $ssh_port accept
    udp sport 68 udp dport 67 accept
    udp sport 546 udp dport 547 accept
    udp dport 123 accept
    icmpv6 type { nd-router-solicit, nd-neighbor-solicit, nd-neighbor-advert } accept
    # The test below then needs no timeout: a packet that gets here would be dropped next.
    meta skuid 0 tcp dport $port reject with tcp reset
    drop
  }
  chain in {
    type filter hook input priority -10; policy accept;
    iifname "lo" accept
    tcp dport $ssh_port accept
    udp sport 67 udp dport 68 accept
    udp sport 547 udp dport 546 accept
    udp sport 123 accept
    icmpv6 type { nd-router-advert, nd-neighbor-solicit, nd-neighbor-advert } accept
    drop
  }
}
RULES
reached=$(
  for address in $outside; do
    (! can_connect 1 "$address" "$port" 2>/dev/null || echo "$address") &
  done
  wait
)
if [ -n "$reached" ]; then
  reached=$(xargs -n 1 <<< "$reached" | sort | xargs)
  fail fence-leaks "the fence around {host} does not hold: ${reached// /, } was reached through it" \
    'Check nftables on the node (`nft list ruleset`). No oned was started there.'
fi
