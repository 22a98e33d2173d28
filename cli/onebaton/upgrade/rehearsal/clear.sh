# shellcheck shell=bash
# Remove all that a rehearsal left, except for the seed; prints "cleared" if there was anything.
: "${vips:?}" "${user:?}" "${replica:?}"
# Names of databases, separated by spaces.
: "${copies:?}"
source ../../machines/node/service/unit.sh
source ../../machines/node/migration/databases.sh

[ -e /var/lib/onebaton/rehearsal ] || exit 0
mask_unit
end_at_once
nft delete table inet onebaton_rehearsal 2>/dev/null || true
saved=/etc/one/oned.conf.onebaton-rehearsal
[ ! -e $saved ] || mv -f $saved /etc/one/oned.conf
# A killed rehearsal's dump may still run, and would lock the tables whose triggers are dropped.
# shellcheck disable=SC2086
end_work $copies
drop_triggers "$replica"
# shellcheck disable=SC2086
drop_databases "$user" $copies
rm -f /var/lib/onebaton/rehearsal
echo cleared
