# shellcheck shell=bash
# Point the vendor's Prometheus and Alertmanager on this server at the zone's current servers.
: "${zone_id:?}" "${peers?}"  # addresses of the other servers, separated by blanks
source ../../machines/node/access/errors.sh
source ../../machines/node_files/checkers.sh

# A service that runs is left alone if it would not start again.
require_valid() {
  local file program
  for file; do
    program=$(rejecting_program "$file")
    [ -z "$program" ] || fail invalid-file "\`$program $file\` fails on {host}" "Correct that file."
  done
}

conf=/etc/one/prometheus/prometheus.yml
if systemctl is-enabled --quiet opennebula-prometheus.service 2>/dev/null; then
  require_valid $conf "${conf%/*}/rules.yml"
  before=$(cksum < $conf)
  started=$(mktemp)
  trap 'rm -f "$started"' EXIT
  ONE_AUTH=/var/lib/one/.one/one_auth HOME=/root /usr/share/one/prometheus/patch_datasources.rb -z "$zone_id"
  # It keeps a copy each time, which would be carried to all later nodes.
  find "${conf%/*}" -name 'prometheus.yml.*.bak' -newer "$started" -delete
  # It also takes the file from all other users, and Prometheus runs as oneadmin.
  chgrp oneadmin $conf
  [ "$(cksum < $conf)" = "$before" ] || systemctl restart opennebula-prometheus.service
  systemctl start opennebula-prometheus.service
fi

# The members of Alertmanager's cluster are arguments of its command.
unit=opennebula-alertmanager.service
systemctl is-enabled --quiet $unit 2>/dev/null || exit 0
command=$(systemctl show -p ExecStart --value $unit | sed -n -E 's/.*argv\[\]=([^;]*) ;.*/\1/p')
[[ $command == *--cluster.peer* ]] || exit 0
command=$(sed -E 's/ +--cluster\.peer[= ][^ ]+//g' <<< "$command")
for peer in $peers; do command+=" --cluster.peer=$peer:9094"; done
text=$(printf '[Service]\nExecStart=\nExecStart=%s\n' "$command")
file=/etc/systemd/system/$unit.d/zz-onebaton-peers.conf
if [ "$text" != "$(cat $file 2>/dev/null)" ]; then
  require_valid /etc/one/alertmanager/alertmanager.yml
  mkdir -p "${file%/*}"
  echo "$text" > $file
  systemctl daemon-reload
  systemctl restart $unit
fi
