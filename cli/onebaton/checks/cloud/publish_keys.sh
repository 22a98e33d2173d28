# shellcheck shell=sh
# Runs as oneadmin on a hypervisor: make a new node's ssh host keys known there. Any line that
# matches lets a login through, so the lines of others stay, also those of an earlier machine at this
# address. Only onebaton's own lines for that address are replaced.
: "${lines:?}" "${mark:?}"  # for known_hosts, and the comment that each of them ends with
(
  umask 077
  mkdir -p ~/.ssh && cd ~/.ssh && touch known_hosts || exit
  printf '%s\n' "$lines" | grep -q -v -x -F -f known_hosts || exit 0
  # All nodes do this at the same time, and hypervisors may share the directory.
  exec 9>>.onebaton.lock
  flock -w 4 9 || exit
  sed -i "/ $mark\$/ d" known_hosts
  [ -z "$(tail -c 1 known_hosts)" ] || echo >>known_hosts
  printf '%s\n' "$lines" >>known_hosts
) >/dev/null 2>&1
