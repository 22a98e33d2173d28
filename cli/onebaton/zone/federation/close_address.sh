# shellcheck shell=bash
# Withhold oned's answers from a front-end's own address, until standard input ends or the time is
# up. Its clients are delayed and not refused, and the virtual IP is not affected.
: "${address:?}" "${port:?}" "${limit_s:?}"

# TCP by number: a minimal system has no /etc/protocols.
rule=(from "$address" ipproto 6 sport "$port" blackhole)
reopen() { while ip rule del "${rule[@]}" 2>/dev/null; do :; done; }
trap reopen EXIT
ip rule add "${rule[@]}"
echo closed
read -r -t "$limit_s" || true
