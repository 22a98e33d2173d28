# shellcheck shell=bash
# Print the last lines of oned's logs, which may hold secrets. The failure of a driver comes last:
# an oned that does not end after it keeps logging.
source unit.sh

journalctl -u "$unit" -n 15 -o cat --no-pager 2>/dev/null || true
tail -n 40 /var/log/one/oned.log 2>/dev/null || true
driver_failure
