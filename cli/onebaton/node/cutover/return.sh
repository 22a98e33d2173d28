# shellcheck shell=bash
# On an old server: restart oned if the new server was not released within after_s seconds.
: "${after_s:?}" "${ask_s:?}" "${new:?}"
# Scripts: to decide on the new node, and to start oned on this machine.
: "${decide:?}" "${start:?}"
source ask_new_node.sh

set -uo pipefail
sleep "$after_s"
until decision=$(ask <<< "$decide") && [ -n "$decision" ]; do
  echo "$new does not report whether it serves: this server stays down until it does"
  sleep 5
done
echo "the cut-over to $new is $decision"
if [ "$decision" = given-up ]; then
  bash -euo pipefail -c "$start"
fi
rm -f /var/lib/onebaton/return /var/lib/onebaton-cut/host-keys
