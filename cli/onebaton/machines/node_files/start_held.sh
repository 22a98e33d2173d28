# shellcheck shell=bash
# Start the services that the image holds back (35-inventory.sh), now and at each boot.
source isolated.sh

! is_isolated || exit 0
held=/usr/share/onebaton/held-units allowed=/var/lib/onebaton/services-allowed
[[ -s $held && ! -s $allowed ]] || exit 0

: > $allowed
# The checks before the hand-over report a unit that fails.
timeout $((45 * ${DEADLINE_FACTOR:-1})) xargs -a $held -d '\n' -n 1 -P 0 systemctl start -- || true
echo started > $allowed
