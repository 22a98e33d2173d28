# shellcheck shell=bash
# Ask the next leader's machine which generation serves, and act on that: after after_s seconds, or
# when the run has not created the file `alive` for silent_s seconds.
: "${after_s:?}" "${alive:?}" "${silent_s:?}" "${successor:?}"
# Scripts: to decide there, and for each decision on this machine.
: "${decide:?}" "${if_released:?}" "${if_aborted:?}"
source ../../../machines/node/access/ask_new_node.sh

set -uo pipefail
heard=0
while ((SECONDS < after_s && SECONDS - heard < silent_s * ${DEADLINE_FACTOR:-1})); do
  sleep 1
  if rm "$alive" 2>/dev/null; then heard=$SECONDS; fi
done
until decision=$(ask <<< "$decide") && [ -n "$decision" ]; do
  echo "$successor does not report whether it serves: this server stays down until it does"
  sleep 5
done
echo "the cut to $successor is $decision"
case $decision in
  released) bash -euo pipefail -c "$if_released";;
  given-up) bash -euo pipefail -c "$if_aborted";;
esac
rm -f /var/lib/onebaton/return /var/lib/onebaton-cut/host-keys
