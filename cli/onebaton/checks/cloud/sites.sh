# shellcheck shell=bash
# Ask this machine's web sites for their first page. Prints the URL, the HTTP status (000 without an
# answer) and the certificate's fingerprint of each; and "proxy" if a web server's settings name the
# port of an installed service of OpenNebula.
: "${address:?}"
: "${urls?}" "${ports?}"  # known sites, and ports to find sites on; separated by blanks
: "${port:?}"
source ../../machines/node/inspection/own_ports.sh

set -f
read_settings() { grep -R -h -s -I -v '^[[:blank:]]*#' /etc/{nginx,apache2,httpd,haproxy,caddy,stunnel} --exclude-dir='*-available' --exclude-dir={logs,modules,run} || true; }
limit_s=$((4 * ${DEADLINE_FACTOR:-1}))

# read_certificate NAME PORT
read_certificate() {
  local name=(-servername "$1")
  [ "$1" != default ] || name=(-noservername)
  { timeout $limit_s openssl s_client -connect "$address:$2" "${name[@]}" </dev/null || true; } 2>/dev/null |
    openssl x509 -noout -fingerprint -sha256 2>/dev/null | sed 's/.*=//; s/://g' || true
}

# The request comes from the loopback address, so that lists of clients treat all machines alike.
ask() {
  local place=${1#*://} status certificate=''
  status=$(curl --silent --insecure --noproxy '*' --max-time $limit_s --interface 127.0.0.1 --output /dev/null \
    --user-agent onebaton --connect-to "::$address:" --write-out '%{http_code}' "${1/\/default:/\/$address:}/") || true
  [[ $1 != https:* ]] || certificate=$(read_certificate "${place%:*}" "${place##*:}")
  printf 'site\t%s\t%s\t%s\n' "$1" "$status" "$certificate"
}

settings=$(read_settings)
names=$(grep -o -i -E '(server_name|ServerName|ServerAlias|hdr\(host\) -i)[^;#}]*' <<< "$settings" | tr -s ' \t' '\n' |
  grep -x -E '[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+' | sort -u | sed -n '1,10 p' || true)
find_sites() {
  local scheme=http name
  [ -z "$(read_certificate default "$1")" ] || scheme=https
  ask "$scheme://default:$1" &
  # A server may refuse a handshake without one of its names.
  for name in $names; do
    if [ -n "$(read_certificate "$name" "$1")" ]; then ask "https://$name:$1"; else ask "http://$name:$1"; fi &
  done
  wait
}
for url in $urls; do ask "$url" & done
for number in $ports; do find_sites "$number" & done
wait
for number in $(list_own_ports); do
  if grep -q -w -e "$number" <<< "$settings"; then echo proxy; fi
done
