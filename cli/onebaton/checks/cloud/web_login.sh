# shellcheck shell=bash
# Log in to FireEdge at the virtual IP, with the JSON on standard input. Prints ok, fail or absent,
# and a reason. Only the answer's status is read: its body has a session.
: "${vip:?}"
source ../../machines/node/leader_services/ports.sh

conf=/etc/one/fireedge-server.conf
setting() { tr -d "\r'\"" < $conf | awk -v name="$1:" '/^[a-z]/ && $1 == name { print $2; exit }'; }
if ! systemctl is-enabled --quiet opennebula-fireedge.service 2>/dev/null; then
  echo "absent opennebula-fireedge.service is not enabled"
  exit
fi
method=$(setting auth) port=$(find_service_port fireedge) host=$(setting host)
if [ "${method:-opennebula}" != opennebula ]; then
  echo "absent it takes no passwords (auth: $method)"
  exit
fi
# Behind a proxy, it may listen on loopback alone.
case $host in localhost | 127.*) vip=$host ;; esac
url=http://$vip:${port:-2616}/fireedge/api/auth
status=$(curl --silent --noproxy '*' --max-time $((20 * ${DEADLINE_FACTOR:-1})) --output /dev/null \
  --write-out '%{http_code}' --header 'Content-Type: application/json' --data-binary @- "$url") || true
case $status in
  2??) echo ok ;;
  000) echo "fail $url does not answer" ;;
  *) echo "fail $url answers with HTTP status $status" ;;
esac
