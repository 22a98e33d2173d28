# shellcheck shell=bash
# On an old server: run its `onedb fsck --dry` on the converted database. Prints what
# node/cutover/onedb.sh prints.
source trial.sh

begin_trial "$converted"
options=(-S localhost -u onebaton_trial -d "$converted" ${encoding:+--encoding "$encoding"})
if uses_sqlite; then options=(--sqlite "$own_file.converted"); fi
status=0
ONE_DB_PASSWORD=$password runuser -u oneadmin -- env HOME=/var/lib/one \
  onedb fsck --dry -v "${options[@]}" </dev/null &> $home/out || status=$?
printf '%s\n0\n\n' "$status"
cat $home/out
