# shellcheck shell=bash
# Start oned and rename its lock file; end oned if it does not answer in time.
: "${vips:?}" "${port:?}" "${timeout_ms:?}"
source held.sh

# "$?" is unreliable: if the connection breaks, the script may exit after a successful command.
safe=no
leave() { [ "$safe" = yes ] || kill_oned; }
trap leave EXIT
start_and_wait "$port" "$timeout_ms"
if [ -n "$(held_vips)" ]; then fail_to_stop "a virtual IP is there: $(held_vips)"; fi
[ ! -e /var/lock/one/one ] || mv -f /var/lock/one/one /var/lock/one/one.onebaton-held
# These have started with oned, and would keep the hooks and clusters of this moment.
stop_leader_services
instance > "$held-instance.new"
mv -f "$held-instance.new" "$held-instance"
safe=yes
