# shellcheck shell=bash
# Print the IPv4 address at which other machines reach a name that this front-end knows.
: "${host:?}"

address=$(getent ahostsv4 -- "$host" | awk 'NR == 1 { first = $1 }
  $1 !~ /^127\./ && !found { found = $1 } END { print found ? found : first }')
# Debian gives a machine's own name a loopback address. Its real one is the first on the interface
# of this connection; sudo hides SSH_CONNECTION, and then the default route's interface counts.
if [[ $address == 127.* ]]; then
  read -r _ _ reached _ <<< "${SSH_CONNECTION-}"
  device=$(ip -o -4 address show to "${reached:-0.0.0.0}/32" | awk 'NR == 1 { print $2 }')
  device=${device:-$(ip -4 route show default | sed -n -E '1 s/.* dev ([^ ]+).*/\1/p')}
  address=$(ip -o -4 address show dev "$device" | awk 'NR == 1 { sub("/.*", "", $4); print $4 }')
fi
echo "$address"
