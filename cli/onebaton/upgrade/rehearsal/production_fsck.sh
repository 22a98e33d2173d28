# shellcheck shell=bash
# Run the installed release's `onedb fsck --dry` on an old server, and print what onedb.sh prints.
# It only reads. Releases before 6.10 have no such option; the status is then 255.
source ../../machines/node/database/sqlite.sh
source ../../machines/node/migration/floating_leases.sh

as_oneadmin() { runuser -u oneadmin -- env HOME=/var/lib/one "$@" </dev/null; }
cd /
if [[ $(as_oneadmin onedb --help 2>&1 || true) != *--dry* ]]; then
  printf '255\n0\n\nits onedb has no option --dry\n'
  exit
fi
# If memory runs out, the kernel ends this check, and not oned or MariaDB.
echo 1000 > /proc/self/oom_score_adj || true
scratch=$(as_oneadmin mktemp -d -p /var/tmp onebaton-fsck.XXXXXX)
trap 'rm -rf "$scratch"' EXIT
options=()
if uses_sqlite; then
  # Its long reads would block oned's writes, so it gets a copy.
  read -r blocks size < <(stat -f -c '%a %S' "$scratch")
  if [ $((blocks * size / 2)) -lt "$(stat -L -c %s $sqlite_file)" ]; then
    printf '255\n0\n\n/var/tmp has too little space for a copy of the database\n'
    exit
  fi
  sqlite copy <<< "$scratch/one.db"
  options=(--sqlite "$scratch/one.db")
fi
write_fsck_correction "$scratch/leases.rb"
status=0
as_oneadmin "RUBYOPT=-r$scratch/leases.rb" nice -n 19 \
  onedb fsck --dry -v ${options[@]+"${options[@]}"} &> "$scratch/out" || status=$?
printf '%s\n0\n\n' "$status"
cat "$scratch/out"
