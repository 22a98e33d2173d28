# shellcheck shell=bash
# Take a new node's address with a new MAC address, until another machine tries to connect to it.
# Prints "reached", "unreached", or "taken" with the MAC address of the present holder.
: "${wait_s:?}" "${own_address:?}"
source network.sh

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
for _ in $(seq $((wait_s * 5 * DEADLINE_FACTOR))); do
  # Nothing listens, so each attempt is answered by a reset (OutRsts).
  if inside awk '$1 == "Tcp:" { resets = $15 } END { exit !resets }' /proc/net/snmp; then
    # The answer may have to wait for ARP.
    sleep 1
    echo reached
    exit
  fi
  sleep 0.2
done
echo unreached
