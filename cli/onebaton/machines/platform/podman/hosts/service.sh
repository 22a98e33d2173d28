# shellcheck shell=bash
# The program of a node's unit on its host: `run`, `kill` or `clean`. While the node runs, it does not
# call podman, which can therefore be updated.
: "${node:?}"
: "${is_replaced:?}"  # the text of that script
: "${router?}"  # the text of router.sh; empty unless the node is a clone's
: "${sysctls:?}"  # a container cannot set them itself
source network.sh
source routes.sh
source volumes.sh

set -euo pipefail
export LC_ALL=C
# The node does not start while this file exists. systemd does not retry after the status 78.
replaced=${0%.sh}.replaced
pid=$(cat "$runtime/pid" 2>/dev/null || true)

is_running() { [[ -n $pid && /proc/$pid/ns/net -ef $runtime/net ]]; }

# end_container SIGNAL SECONDS. AppArmor 4 lets podman send only some signals, and not systemd's.
end_container() {
  if is_running; then kill -s "$1" "$pid" || true; fi
  for _ in $(seq $(($2 * 5))); do
    is_running || break
    sleep 0.2
  done
}

clean() {
  end_container KILL 30
  podman stop --time 0 "$node" &>/dev/null || true
  podman container cleanup "$node" &>/dev/null || true
  remove_namespace
  bash -c "$router" - clean
}

# shellcheck disable=SC2154 # for_each_link sets the variables of a link
attach_to_router() { bash -c "$router" - attach "$port"; }

# shellcheck disable=SC2154 # for_each_link sets the variables of a link
end_if_replaced() {
  [ "$name" = eth0 ] && inside sh -c "$is_replaced" - eth0 "${address%/*}" "$mac" || return 0
  echo "a later node has replaced $node at $address: it stays down"
  for_each_link remove_link
  end_container KILL 30
  touch "$replaced"
  sync "${replaced%/*}"
  exit 78
}

run() {
  [ ! -e "$replaced" ] || exit 78
  podman container exists "$node" || { echo "there is no container $node"; exit 1; }
  for_each_volume require_volume
  create_namespace
  for_each_link attach_to_router
  for_each_link end_if_replaced
  inside sysctl -q -p - <<< "$sysctls"
  for_each_link add_address
  for_each_volume create_placeholder
  podman init "$node" >/dev/null
  pid=$(podman container inspect --format '{{ .State.Pid }}' "$node")
  echo "$pid" > "$runtime/pid"
  for_each_volume update_volume
  trap 'end_container RTMIN+3 150; podman stop --time 0 "$node" >/dev/null' EXIT
  trap 'exit 0' TERM
  podman start "$node" >/dev/null
  touch "$runtime/started"

  watch_links &
  watch_volumes &
  while sleep 7 || :; do for_each_link end_if_replaced; done &
  tail --pid "$pid" -f /dev/null &
  wait -n
}

case $1 in
  run) run;;
  kill) end_container KILL 30;;
  clean) clean;;
esac
