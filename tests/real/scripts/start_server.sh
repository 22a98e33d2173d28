#!/bin/sh
# Starts oned as the zone's server SERVER_ID; -1 is a server without Raft.
# Until unfence.sh runs, it cannot ask for votes: oned may crash if it is elected while it starts.
set -eu
: "${SERVER_ID:?}"

nft -f - <<'RULES'
table inet first_start {
    chain output {
        type filter hook output priority 0; policy accept;
        oifname != "lo" tcp dport 2633 reject with tcp reset
    }
}
RULES
sed -i -E "s/^( *SERVER_ID *= *)-1/\1$SERVER_ID/" /etc/one/oned.conf
systemctl enable --quiet opennebula.service

# On a busy machine a driver may miss oned's deadline of 10 s, and oned then hangs.
for attempt in 1 2 3; do
    if timeout 80 systemctl start opennebula.service; then
        exit 0
    fi
    echo "attempt $attempt to start oned failed" >&2
    systemctl kill --signal KILL opennebula.service || true
    systemctl stop opennebula.service
    systemctl reset-failed
    rm -f /var/lock/one/one
done
exit 1
