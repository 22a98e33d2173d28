# shellcheck shell=bash
# Undo pause.sh; idempotent.
systemctl kill --signal CONT opennebula-scheduler.service 2>/dev/null || true
nft delete table inet onebaton_pause 2>/dev/null || true
{ iptables -w 1 -S INPUT 2>/dev/null || true; } | sed -n '/onebaton_pause/ s/^-A/-D/p' |
  xargs -r -L 1 iptables -w 1
systemctl stop onebaton-resume.timer 2>/dev/null || true
