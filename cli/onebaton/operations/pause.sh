# shellcheck shell=bash
# Pause what begins operations by itself, or in several calls. A timer undoes it if onebaton dies.
#
# The scheduler (a service of its own before 7.0) is suspended. New connections to OneFlow are
# dropped, so that clients send them again, and its requests in progress get time to end.
: "${limit_s:?}" "${drain_s:?}" "${resume:?}"

bash -c "$resume"
systemd-run --quiet --collect --unit onebaton-resume --on-active="$limit_s" \
  --timer-property=AccuracySec=1 bash -c "${resume//\$/\$\$}"
if systemctl is-active --quiet opennebula-scheduler.service; then
  systemctl kill --signal STOP opennebula-scheduler.service
fi

systemctl is-active --quiet opennebula-flow.service || exit 0
port=$(sed -n -E 's/^ *:port: *([0-9]+).*/\1/p' /etc/one/oneflow-server.conf | head -n 1)
port=${port:-2474}
nft "add table inet onebaton_pause
  add chain inet onebaton_pause input { type filter hook input priority -10; }
  add rule inet onebaton_pause input tcp dport $port tcp flags & (syn|ack) == syn drop" 2>/dev/null ||
  iptables -w 1 -I INPUT -p tcp --dport "$port" --syn -m comment --comment onebaton_pause -j DROP ||
  exit 0
until [ -z "$(ss -Htn state established "sport = :$port")" ] || [ "$SECONDS" -ge "$drain_s" ]; do
  sleep 0.1
done
