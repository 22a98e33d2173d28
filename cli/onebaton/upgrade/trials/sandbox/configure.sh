# shellcheck shell=bash
# Write the archive on standard input into a sandbox, and fence off its user: that reaches only the
# sandbox's own ports and MariaDB, on the loopback.
: "${root:?}" "${uid:?}" "${ports:?}"

tar -x -m -f - -C "$root" --no-same-owner
chown -h -R "$uid:$uid" "$root"
nft -f - <<RULES
table inet onebaton_trial {
  chain out {
    type filter hook output priority -30; policy accept;
    meta skuid $uid oifname "lo" tcp dport { $ports, 3306 } accept
    meta skuid $uid oifname "lo" tcp sport { $ports } accept
    meta skuid $uid reject
  }
}
RULES
