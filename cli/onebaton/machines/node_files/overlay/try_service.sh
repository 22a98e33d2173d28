# shellcheck shell=bash
# On a node whose oned has not started: start a service once, to see that it accepts its settings.
# Most services run only on the leader, so that is otherwise not known before the failover.
#
# During the check its addresses are those of the loopback, where no oned answers.
: "${service:?}" "${file:?}" "${vips:?}"
source ../../node/access/errors.sh

real=$file.onebaton-real
[ ! -e "$real" ] || mv -f "$real" "$file"
if systemctl is-active --quiet opennebula.service; then exit 0; fi
# The first node of a zone has no secrets yet, and no service starts without them.
[ -s /var/lib/one/.one/oneflow_auth ] || exit 0
passed=/run/onebaton-tried-$service-$(sha256sum < "$file" | cut -c 1-16)
[ ! -e "$passed" ] || exit 0
state=$(systemctl is-enabled "$service" 2>/dev/null) || true
[[ $state == enabled || ($service == *hem && -n $state) ]] || exit 0

stop() {
  systemctl kill --signal KILL "$service" 2>/dev/null || true
  systemctl stop "$service" || true
  systemctl reset-failed "$service" 2>/dev/null || true
}
was_active=$(systemctl is-active "$service") || true
finish() {
  [ $? != 0 ] || touch "$passed"
  stop
  mv -f "$real" "$file"
  [ "$was_active" != active ] || systemctl --no-block start "$service"
}
cp -p "$file" "$real.new"
mv -f "$real.new" "$real"
trap finish EXIT
sed -i -E -e '/^ *:?(one_[a-z_]*rpc|[a-z]*_endpoint|oneflow_server):/ s,://[^/:]+,://127.0.0.1,' \
  -e "s/\b(${vips// /|})\b/127.0.0.1/" "$file"
port=$(awk '$1 ~ /^:?port:$/ { gsub(/[^0-9]/, "", $2); print $2; exit }' "$file")
stop
systemctl start --job-mode=ignore-dependencies "$service" || true
began=$SECONDS
while systemctl is-active --quiet "$service" && ((SECONDS - began < 60 * ${DEADLINE_FACTOR:-1})); do
  if [[ $service == *hem ]]; then
    ((SECONDS - began < 5 * ${DEADLINE_FACTOR:-1})) || exit 0
  elif [[ -n $port && -n $(ss -Hltn "sport = :$port") ]]; then
    exit 0
  fi
  sleep 0.3
done
# Its log is not shown, because it may quote secrets of the file.
seen=$(systemctl show -p ActiveState -p Result -p ExecMainStatus "$service" | xargs) || true
[[ $seen != *ActiveState=active* ]] || seen+=", and nothing listens on port ${port:-(none in the file)}"
refuse service-invalid "$service does not start on {host} with the changes of $file" \
  "Read its log: onebaton exec --root --node {host} -- journalctl -u $service. Correct the file in configuration.directory, or revert the change. Then run the same command again." \
  "last seen: $seen"
