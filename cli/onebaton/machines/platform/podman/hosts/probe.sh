# shellcheck shell=bash
# Take a new node's address with a new MAC address, until another machine tries to connect to it.
# Prints "reached", "unreached", or "taken" with the MAC address of the present holder. Before that, it
# prints "blocked" with each of these ports of the host that listens, but does not answer the node.
: "${host_ports:?}"
: "${wait_s:?}" "${own_address:?}"
source network.sh
source routes.sh

# shellcheck disable=SC2154 # for_each_link sets the variables of a link
connect_to_host() {
  local number own
  update_link
  own=$(list_addresses command "$device")
  accepts() { "$1" timeout $((2 * DEADLINE_FACTOR)) bash -c ": < /dev/tcp/${own%% *}/$number" 2>/dev/null; }
  for number in ${own:+$host_ports}; do
    if accepts command && ! accepts inside; then echo "blocked $number"; fi
  done
}

mkdir -p "$runtime"
exec 9< "${runtime%/*}"
flock 9
remove_namespace
trap 'remove_namespace; rmdir "$runtime"' EXIT
trap 'exit 1' TERM HUP PIPE
create_namespace
holder=$(inside arping -D -c 2 -w 2 -I eth0 "$own_address" | sed -n 's/.*reply from.*\[\(.*\)\].*/\1/p') || true
if [ -n "$holder" ]; then
  echo "taken $holder"
  exit
fi
for_each_link add_address 9<&-
result=unreached
for _ in $(seq $((wait_s * 5 * DEADLINE_FACTOR))); do
  # Nothing listens, so each attempt is answered by a reset (OutRsts).
  if inside awk '$1 == "Tcp:" { resets = $15 } END { exit !resets }' /proc/net/snmp; then
    # The answer may have to wait for ARP.
    sleep 1
    result=reached
    break
  fi
  sleep 0.2
done
for_each_link connect_to_host
echo $result
