# shellcheck shell=sh
# Prints what a machine that was booted from a baked disk lacks; fails if there is anything.
: "${node:?}" "${address:?}" "${disk_gib:?}"
status=0
problem() {
    echo "$*"
    status=1
}

[ "$(uname -n)" = "$node" ] || problem "its name is $(uname -n), not $node"
for host in localhost "$node"; do
    getent -s files ahosts "$host" >/dev/null || problem "/etc/hosts lacks $host"
done
ip -4 -o address show | grep -qF " $address " || problem "it has not taken its address"
[ -s /root/.ssh/authorized_keys ] || problem "it has not taken its ssh key"
[ "$(findmnt -nbo SIZE /)" -gt $((disk_gib * 900000000)) ] ||
    problem "its root file system has not grown to the disk"
if systemd-detect-virt --quiet --container; then
    problem "it takes itself for a container"
fi
for unit in $(systemctl list-units --failed --plain --no-legend 'onebaton-*' 'systemd-*' | cut -d ' ' -f 1); do
    problem "$unit has failed"
done
exit "$status"
