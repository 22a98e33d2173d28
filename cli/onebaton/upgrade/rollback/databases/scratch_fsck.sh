# shellcheck shell=bash
# On an old server: run its `onedb fsck --dry` on the converted database. Prints what
# machines/node/migration/onedb.sh prints.
source ../../../machines/node/migration/floating_leases.sh
source scratch.sh

begin_scratch "$converted"
options=(-S localhost -u onebaton_trial -d "$converted" ${encoding:+--encoding "$encoding"})
if uses_sqlite; then options=(--sqlite "$own_file.converted"); fi
write_fsck_correction $home/leases.rb
chgrp "$(id -g oneadmin)" $home
chmod g+rx $home
status=0
ONE_DB_PASSWORD=$password runuser -u oneadmin -- env HOME=/var/lib/one RUBYOPT=-r$home/leases.rb \
  onedb fsck --dry -v "${options[@]}" </dev/null &> $home/out || status=$?
printf '%s\n0\n\n' "$status"
cat $home/out
