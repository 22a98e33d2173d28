# shellcheck shell=bash
# Dump a database and pack it, to standard output or in parts to an object store.
#
# `onedb backup` would lock tables for the whole dump. A single transaction does not, and reads all
# tables at the same moment. Everything runs with low priority, because this machine serves clients.
: "${database:?}" "${packer:?}"
: "${part_bytes:?}"  # 0: on standard output
: "${pause_s:?}"     # after each 256 KiB, before they are packed; 0: as fast as it goes
source parts.sh
source ../database/sqlite.sh
# A slow reader of SQLite would block oned.
uses_sqlite || renice -n 19 $$ >/dev/null

dump() {
  if uses_sqlite; then sqlite dump; return; fi
  local program=mariadb-dump; command -v "$program" >/dev/null || program=mysqldump
  HOME=/root "$program" --single-transaction --quick --hex-blob --no-tablespaces \
    --max-allowed-packet=1G --default-character-set=utf8mb4 "$database"
}
# MariaDB keeps its priority, so it is throttled by reading slowly. Only coreutils can be assumed.
slowly() {
  { while
    moved=$(LC_ALL=C dd bs=64K count=4 iflag=fullblock 2>&1 >&3) || exit
    [ "${moved#0+0 }" = "$moved" ]; do sleep "$pause_s"; done; } 3>&1
}
pack() {
  case "$packer" in
    zstd) zstd -q -1 -c;;
    gzip) gzip -1 -c;;
    none) cat;;
  esac
}

if [ "$part_bytes" != 0 ]; then
  open_channels
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  dump | pack | encrypt -e | send "$part_bytes"
elif [ "$pause_s" != 0 ]; then
  dump | slowly | pack
else
  dump | pack
fi
