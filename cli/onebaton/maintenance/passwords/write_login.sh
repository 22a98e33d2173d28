# shellcheck shell=bash
# Put the line on standard input into one_auth. oned and the supervisor read that file for each
# call. The services that read it only once are restarted.
: "${hooks_s?}"  # how long running hooks may take; if empty, their manager is not restarted
source ../../machines/node/access/errors.sh
source replace_file.sh

IFS= read -r login
units=(opennebula-{scheduler,exporter}.service)
if [ -n "$hooks_s" ]; then
  units+=(opennebula-hem.service)
  manager=$(systemctl show --value -p MainPID opennebula-hem.service)
  while [ "$manager" != 0 ] && pgrep -P "$manager" >/dev/null; do
    [ $SECONDS -lt "$hooks_s" ] || fail hooks-running "hooks are still running on {host}" \
      "Run the same command again when they have ended. The zone works meanwhile."
    sleep 0.1
  done
fi
# A lost connection must not leave a service with the former login.
trap '' HUP PIPE
replace_file /var/lib/one/.one/one_auth "$login"
for unit in "${units[@]}"; do
  ! systemctl is-active --quiet "$unit" || systemctl try-restart "$unit"
done
