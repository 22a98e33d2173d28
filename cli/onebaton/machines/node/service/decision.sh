# shellcheck shell=bash
# Decide which generation serves if the run that cuts over dies.
#
# No server runs between the stop of the old ones and the release of the new one. If the run dies
# then, the old servers must restart by themselves, unless the new one may already lead. A file on
# the new node decides: "released" (the new server may lead) or "given-up" (the old ones may start),
# whichever was written first. An old server starts only after it has read "given-up" there; it
# stays down while the new node is unreachable.
#
# A rollback uses the same file with the generations exchanged, on the old leader's machine.
#
# The old servers ask over ssh as oneadmin, because front-ends share that user's keys. The directory
# therefore belongs to oneadmin, while only root can use /var/lib/onebaton.
source ../access/errors.sh

# On the new node: delete an earlier decision, and print the ssh host keys.
open_decision() {
  install -d -o oneadmin -g oneadmin -m 0755 /var/lib/onebaton-cut
  rm -f /var/lib/onebaton-cut/decision
  sync /var/lib/onebaton-cut
  cat /etc/ssh/ssh_host_*_key.pub
}

# decide WORD: write a decision unless there is one, and print the one that counts. The file is
# created by a hard link, which fails if it exists, and only after the word is on disk.
decide() {
  local wish
  wish=$(mktemp /var/lib/onebaton-cut/wish.XXXXXX)
  echo "$1" > "$wish"
  chmod 0644 "$wish"
  sync "$wish"
  ln "$wish" /var/lib/onebaton-cut/decision 2>/dev/null || true
  rm -f "$wish"
  sync /var/lib/onebaton-cut
  cat /var/lib/onebaton-cut/decision
}

# On the new node: its server may lead.
decide_released() {
  mkdir -p /var/lib/onebaton-cut
  [ "$(decide released)" = released ] ||
    refuse cut-abandoned "the cut-over to {host} was aborted: the old servers restart" \
      "Run the same command again to resume." "the write downtime exceeded its limit"
}

# On the new node: its server will not lead, even if it was released before.
abort_cut() {
  local file=/var/lib/onebaton-cut/decision
  mkdir -p "${file%/*}"
  echo given-up > $file.new
  sync $file.new
  mv -f $file.new $file
}

# On an old server: cancel the automatic restart. Without its script the unit does nothing. It is
# not removed, because systemd would forget TimeoutStopSec, and might wait 90 s for its end.
relieve() {
  rm -f /var/lib/onebaton/return /var/lib/onebaton-cut/host-keys
  systemctl kill -s KILL onebaton-return.service 2>/dev/null || true
}
