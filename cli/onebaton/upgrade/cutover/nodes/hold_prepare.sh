# shellcheck shell=bash
# Kill a running oned, and disarm the unit and Raft's hooks before the next start. A candidate
# ignores SIGTERM (docs/opennebula.md, "Elections"), and a held oned has nothing to lose.
: "${vips:?}"
# One word that identifies what is held.
: "${token:?}"
# Paths of the hooks, a line each.
: "${hooks?}"
source held.sh

mkdir -p "${held%/*}"
rm -f "$held-instance"
echo "$token" > "$held.new"
mv -f "$held.new" "$held"
nft=$(command -v nft)
mkdir -p "${drop_in%/*}"
printf '[Service]\nRestart=no\nExecStartPre=+%s list table inet onebaton_held\n' "$nft" > "$drop_in"
unmask_unit
systemctl disable --quiet "$unit"
systemctl daemon-reload
kill_oned
drop_vips
stop_leader_services
drop_lock
rm -f /var/lock/one/one.onebaton-held
require_gone
arm_hooks
mapfile -t paths <<< "$hooks"
for path in "${paths[@]}"; do
  [ ! -e "$path" ] || stat -L -c '%a %n' "$path"
done > "$held-hooks.new"
mv -f "$held-hooks.new" "$held-hooks"
for path in "${paths[@]}"; do
  [ -e "$path" ] || continue
  chmod a-x "$path"
  [ -z "$(find -L "$path" -perm /111)" ] ||
    fail hook-executable "a Raft hook on {host} is still executable: $path" \
      'Check what prevents changing its permissions (`lsattr`).' "oned was not started"
done
sync -f "$held"
