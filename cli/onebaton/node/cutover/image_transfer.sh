# shellcheck shell=bash
# On a single front-end: functions that copy a datastore to a new node, or back. rsync checks each
# file that it transfers by a checksum, resumes a partial one, and skips those that have not changed.
: "${is_last:?}"
source ask_new_node.sh
source ../access/errors.sh

# Marks a directory as a copy of this machine's, in which files may be deleted.
mark=.onebaton-copy
# shellcheck disable=SC2034 # for the scripts that source this one
origin="$(hostname) $(cat /etc/machine-id 2>/dev/null || true)"

# Reads the node's ssh host keys from stdin.
begin_transfer() {
  # The copy of a killed run may still be running.
  exec 9> /run/onebaton-images.lock
  flock -w 150 9 || refuse images-busy "an earlier copy of the images is still running" "Wait until it ends."
  host_keys=$(mktemp)
  trap 'rm -f "$host_keys"' EXIT
  sed 's/^/new-node /' > "$host_keys"
  chmod 0644 "$host_keys"
  cd /
}

# transfer SOURCE TARGET [OPTION...]
transfer() {
  local id excluded=(--exclude "/$mark" --exclude /lost+found)
  for id in ${resident_vms?}; do excluded+=(--exclude "/$id/"); done
  echo "datastore=${1##*/}"
  # Times are compared in nanoseconds: a file may change in the second in which it is copied.
  # Status 24: a file vanished meanwhile.
  runuser -u oneadmin -- rsync -rlptHS --protect-args "${@:3}" --modify-window=-1 \
    "${excluded[@]}" --filter 'protect /.*' \
    --partial-dir=.onebaton-partial --timeout=$((120 * ${DEADLINE_FACTOR:-1})) --no-inc-recursive --info=progress2 \
    -e "ssh $(ssh_options)" "$1/" "$2/" </dev/null ||
    [ "$?$is_last" = 24no ]
}
