# shellcheck shell=bash
# Run onedb on one database of this node, with its password in the environment. Prints a line each
# for its exit status, its milliseconds, and its largest process's KiB of memory; then its output.
#
# onedb refuses to run while oned's lock file exists, or while an API answers at ONE_XMLRPC, which a
# node may set to the virtual IP (docs/opennebula.md, "Schema").
: "${command:?}" "${database:?}" "${user:?}" "${port:?}"
# alone: refused if an oned runs here. once: the same, and refused if a migration of
# this seed failed before: migrators rename old tables, and drop those that an earlier run renamed,
# so a second run would lose rows. beside: an oned may run on another database. scratch: the same, on a
# server of the zone, for a copy that is discarded afterwards.
: "${mode:?}"
: "${role:?}"  # in a federation
: "${time:?}"  # what migrators take for the current time
: "${limit_s:?}"  # onedb has its own process group, which the end of this script does not reach
source ../service/unit.sh
source databases.sh

half=/var/lib/onebaton/half-migrated
if [ "$mode" = beside ]; then
  # Without an oned its lock file is left over; that of a held oned has another name.
  [ -n "$(oned_processes)" ] || rm -f /var/lock/one/one
  # A waiting server gets its own back when it is admitted.
  if [ -d $waiting ] && [ -e /var/lock/one/one ]; then mv -f /var/lock/one/one $waiting/one; fi
  # Nothing listens on port 1.
  endpoint=http://127.0.0.1:1/RPC2
elif [ "$mode" = scratch ]; then
  endpoint=http://127.0.0.1:1/RPC2
else
  require_no_oned
  rm -f /var/lock/one/one
  endpoint=http://localhost:$port/RPC2
fi
if [ "$mode" = once ]; then
  seed=$(sha256sum /var/lib/onebaton/seed.json 2>/dev/null | cut -d ' ' -f 1)
  [ "$(cat $half 2>/dev/null || echo none)" != "$seed" ] ||
    refuse half-migrated "an earlier migration of the database on {host} did not complete" \
      "Drop the database on {host}, then run the same command again to reseed the node." \
      "a second run on the half-migrated database would lose rows"
  put $half <<< "$seed"
fi

cd /var/lib/one || exit
# An adopted machine has it only in oned.conf.
ONE_DB_PASSWORD=$(cat /var/lib/onebaton/db-password 2>/dev/null ||
  sed -n -E 's/^[^#]*PASSWD *= *"([^"]+)".*/\1/p' /etc/one/oned.conf | sed -n 1p)
export ONE_DB_PASSWORD ONE_XMLRPC=$endpoint
out=$(mktemp)
trap 'rm -f "$out" "$out.peak" "$out.rb"' EXIT
(umask 022; set -C; cat > "$out.rb") <<'RUBY'
source known_encodings.rb
source onedb.rb
source floating_leases.rb
source service_roles.rb
source web_settings.rb
RUBY
begin=$(date +%s%N)
set -m
# $command consists of several words.
# shellcheck disable=SC2086
timeout -s KILL "$limit_s" runuser -u oneadmin -- \
  env HOME=/var/lib/one "RUBYOPT=-r$out.rb" "ONEBATON_TIME=$time" "ONEBATON_ROLE=$role" \
  "ONEBATON_MODE=$mode" onedb $command -S localhost -u "$user" -d "$database" </dev/null >"$out" 2>&1 &
job=$!
set +m
if [ "$mode" != beside ]; then
  # VmHWM, the peak memory use, must be read before the process exits. A cut-over has no time for
  # it.
  peak=0
  look() {
    local pid key value
    for pid in $(pgrep -g "$job"); do
      while read -r key value _; do
        [ "$key" != VmHWM: ] || [ "$value" -le "$peak" ] || peak=$value
      done < "/proc/$pid/status"
    done
  }
  pause() { if ((SECONDS < 3)); then sleep 0.05; else sleep 0.3; fi; }
  (while kill -0 "$job"; do look; echo "$peak"; pause; done) > "$out.peak" 2>/dev/null &
fi
status=0
wait "$job" || status=$?
end=$(date +%s%N)
unset ONE_DB_PASSWORD
wait
echo "$status"
echo "$(( (end - begin) / 1000000 ))"
echo "$(tail -n 1 "$out.peak" 2>/dev/null || true)"
cat "$out"
if [ "$mode" = once ] && [ "$status" = 0 ]; then rm -f $half; fi
