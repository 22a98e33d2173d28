# shellcheck shell=bash
# Runs on a node when it boots, before its oned. If another server has taken over, users may have
# changed the disks since. They are hidden, so that no VM boots them after the next failover.
: "${vips:?}" "${port:?}"
source directories.sh
source renames.sh

hide_all() {
  local rows
  cd "$1" || return
  rows=$(list_dated no '' | sed -n -E 's/^entry\t\.\t([^\t]*)\t[0-9]*\t([0-9]*)\t[0-9]*\t/\2\t\1\t/p')
  [ -z "$rows" ] || hide . <<< "$rows"
}
hide_directory() { as_oneadmin hide_all "$1"; }

vip=${vips%% *}
[ -z "$(ip -o address show to "$vip/32")" ] || exit 0
# shellcheck disable=SC2016 # for the inner shell
timeout 3 bash -c ': < "/dev/tcp/$0/$1"' "$vip" "$port" 2>/dev/null || exit 0
take_turn
for_each_directory hide_directory
