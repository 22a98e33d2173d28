# shellcheck shell=bash
# Print systemd's state, and its jobs if it has not started all units. Fail unless it has, and
# MariaDB answers.
source ../database/sql.sh

# It prints nothing if it is interrupted, so the state is read again.
timeout 5 systemctl is-system-running --wait &>/dev/null || true
state=$(systemctl is-system-running) || true
echo "$state"
if [[ $state != running && $state != degraded ]]; then
  systemctl list-jobs --no-legend
  exit 1
fi
sql -e 'DO 1' && exit
# The report of a crash quotes the statement, which may hold secrets.
journalctl --boot --quiet --output=cat --lines=8 --unit=mariadb.service | grep -v '^Query ' >&2 || true
exit 1
