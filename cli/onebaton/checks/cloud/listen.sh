# shellcheck shell=bash
# Accept connections on these ports, and close them at once. Without ports, end that. It also ends by
# itself, so that it cannot keep oned from starting.
: "${ports?}"

systemctl stop onebaton-listener.service 2>/dev/null || true
[ -n "$ports" ] || exit 0
options=()
for port in $ports; do options+=("--listen=0.0.0.0:$port"); done
systemd-run --quiet --collect --unit onebaton-listener -p RuntimeMaxSec=$((20 * ${DEADLINE_FACTOR:-1})) \
  -p StandardError=null systemd-socket-activate --accept "${options[@]}" true
for _ in $(seq 100); do
  [ -z "$(ss -Hltn "sport = :$port")" ] || break
  sleep 0.05
done
