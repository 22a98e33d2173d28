# shellcheck shell=bash
# Start the spooler (spooler.rb) and the relay (relay.rb). Standard input has an archive of their files.
: "${id:?}" "${vips:?}" "${port:?}"
source find_drivers.sh
source ../../../machines/node/service/spooler.sh
source ../../../machines/node/access/errors.sh

unit=onebaton-drivers-$id
files=$(mktemp -d)
trap 'rm -r "$files"' EXIT
tar -x -m -f - -C "$files"
give_up() {
  local log
  # Older lines are those of other leader changes.
  mapfile -t log < <(journalctl --quiet --output=cat --lines=5 --since="-$((SECONDS + 1))s" \
    --unit='onebaton-drivers-*' --unit=onebaton-relay.service | cut -c 1-200)
  cancel_spooler || true
  fail drivers-not-kept "$1 on {host} did not start" "Read \`journalctl -u 'onebaton-*'\` there." "${log[@]}"
}
wait_until() {
  local deadline=$((SECONDS + 20 * ${DEADLINE_FACTOR:-1}))
  until "$@"; do
    [ $SECONDS -lt $deadline ] || return 1
    sleep 0.05
  done
}

# That of a killed run.
cancel_spooler || true
wait_until has_no_armed_spooler || give_up "the spooler"
[ -n "$drivers" ] || give_up "the spooler"

install -d -m 0700 "/var/lib/onebaton/drivers/$id" "/run/$unit"
cp "$files"/* "/run/$unit"
mkfifo "/run/$unit"/{commands,answers}
hook_manager=$(systemctl show -p MainPID --value opennebula-hem.service)
hook_driver=0
if [ "${hook_manager:-0}" != 0 ]; then
  hook_driver=$(pgrep --oldest --full --parent "$oned" '/mads/one_hm[_.]') || hook_driver=0
  # Stopping it would kill the hooks that run, and drop the events that wait.
  mkdir -p /run/systemd/system/opennebula-hem.service.d
  printf '[Unit]\nRefuseManualStop=yes\n' > "/run/systemd/system/opennebula-hem.service.d/$unit.conf"
  systemctl daemon-reload
fi
exec {ready}<> "/run/$unit/answers"
# However it ends, no driver stays stopped, and no script is killed.
# shellcheck disable=SC2086 # several drivers
systemd-run --quiet --collect --unit "$unit" --description "Keep OpenNebula's drivers until they have finished" \
  -p "RuntimeDirectory=$unit" -p RuntimeDirectoryMode=0700 -p "WorkingDirectory=/run/$unit" \
  -p "Slice=$(systemctl show -p Slice --value opennebula.service)" -p KillMode=process \
  -p TasksMax=infinity -p OOMPolicy=continue \
  -p "ExecStopPost=-/bin/sh -c 'kill -CONT $(cut -d : -f 2 <<< "$drivers" | xargs) 2>/dev/null'" \
  -p "ExecStopPost=-/bin/bash --norc release_hooks.sh" \
  ruby --disable-gems spooler.rb "/var/lib/onebaton/drivers/$id" "$unit.service" "${DEADLINE_FACTOR:-1}" \
  "$oned" "${hook_manager:-0}" "$hook_driver" $drivers || {
  bash --norc "/run/$unit/release_hooks.sh"
  rm -r "/run/${unit:?}"
  give_up "the spooler"
}

start_relay() {
  [ ! /var/lib/one/.one/one_endpoint -ef /run/onebaton-relay/endpoint ] || return 0
  if [ ! -d /run/onebaton-relay ]; then
    install -D -t /run/onebaton-relay "$files"/{relay,processes}.rb
    systemd-run --quiet --collect --unit onebaton-relay --description "Relay the API calls of kept drivers" \
      -p User=oneadmin -p RuntimeDirectory=onebaton-relay -p WorkingDirectory=/run/onebaton-relay \
      -p RefuseManualStop=yes \
      ruby --disable-gems relay.rb "${vips%% *}" "$port" || rm -r /run/onebaton-relay
  fi
  return 1
}
wait_until start_relay || give_up "the relay"
read -r -t $((20 * ${DEADLINE_FACTOR:-1})) -u "$ready" || give_up "the spooler"
touch $spooler_expected
