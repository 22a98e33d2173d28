# shellcheck shell=bash
# Read lines "address port" from standard input, and print those that answer this machine. A refused
# connection counts as an answer, because a packet came back, unless must_listen is yes.
: "${connect_timeout_s:?}" "${must_listen:?}"
: "${own_address?}"  # announced to all neighbours first; may be empty
source connect.sh
source ../service/unit.sh

probe() {
  local said
  if said=$(can_connect "$connect_timeout_s" "$1" "$2" 2>&1); then
    echo "$1 $2"
  elif [ "$must_listen" = no ]; then
    case "$said" in *refused*|*reset*) echo "$1 $2";; esac
  fi
}

[ -z "$own_address" ] || announce "$own_address"
# 64 at the same time.
count=0
probes=()
while read -r address port; do
  probe "$address" "$port" </dev/null &
  probes+=($!)
  count=$((count + 1))
  if [ $((count % 64)) = 0 ]; then wait "${probes[@]}"; probes=(); fi
done
[ ${#probes[@]} = 0 ] || wait "${probes[@]}"
