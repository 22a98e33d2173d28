# shellcheck shell=bash
# Check a hypervisor (mode check), simulate the upgrade of its OpenNebula packages too (simulate), or
# run it too (install). Reads the archive of repository.py. Prints the package manager's output, and
# lines "onebaton<TAB>KIND<TAB>TEXT". The last of the kind "checking" is the cause of a failure.
# preflight.py has the remedy for each cause, so the errors here have none.
#
# The repository is configured in a temporary directory, so the host keeps no login, and its own
# package sources stay as its operator manages them.
: "${mode:?}" "${manager:?}" "${release?}" "${free_mib:?}"
source ../../machines/node/access/errors.sh
source apt.sh
source dnf.sh
source transaction.sh
source ../../machines/node/inspection/origin.sh

mark() { printf 'onebaton\t%s\t%s\n' "$1" "$2"; }

require_idle() {
  local file
  for file in /var/lib/dpkg/lock{,-frontend} /var/lib/rpm/.rpm.lock; do
    [ -e $file ] && grep -q ":$(stat -L -c %i $file) " /proc/locks || continue
    fail packages-locked "$file is locked" ""
  done
  file=/var/lib/dnf/rpmdb_lock.pid
  if [ -s $file ] && [ -d "/proc/$(< $file)" ]; then fail dnf-running "dnf runs as process $(< $file)" ""; fi
  [ "$manager" != apt ] || apt_require_configured
}

main() {
  local place free
  trap 'rm -rf "$work"' EXIT
  mark checking busy
  # An installation waits for the lock instead: a daily job may have begun since the pre-flight.
  [ "$mode" = install ] || require_idle
  mark checking disk
  for place in /usr /var/tmp; do
    free=$(df --output=avail --block-size=1M $place | tail -n 1)
    [ "$free" -ge "$free_mib" ] || fail host-disk-full "$place has $((free)) MiB free, and needs $free_mib" ""
  done
  [ "$mode" != check ] || return 0
  sed -i "s,@WORK@,$work,g" "$work/source"
  mark checking repository
  mapfile -t own < <(vendor_packages "$manager")
  "${manager}_configure"
  choose_transaction
  report_changes
  [ "$mode" = install ] || { report_edited_files; return; }
  mark checking installation
  if systemctl is-active --quiet opennebula.service; then fail host-runs-oned "oned runs here: a front-end is not upgraded in place" ""; fi
  "${manager}_install"
}

export LC_ALL=C.UTF-8 LANGUAGE=
umask 022
work=$(mktemp -d /var/tmp/onebaton.XXXXXXXX)
chmod 0755 "$work"
[ "$mode" = check ] || tar -x -m -C "$work" || { rm -rf "$work"; exit 1; }
install -m 0600 /dev/null "$work/output"
# shellcheck disable=SC2094 # read after it was written, and removed
exec 3> "$work/output" 4< "$work/output"
# In a session of its own, so that no lost connection or deadline ends a package manager halfway.
# The lock makes the next run wait for it.
status=0
setsid --fork --wait flock --close /run/onebaton-packages.lock bash -euo pipefail -c \
  "$(declare -p mode manager release free_mib work; declare -f); main" </dev/null >&3 2>&3 3>&- 4<&- || status=$?
awk '/^onebaton-error\t/ { print > "/dev/stderr"; next } { print }' <&4
exit $status
