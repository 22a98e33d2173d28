#!/bin/sh
# What inventory.baked of cluster.yaml names: packages, users, files and units.
set -eu
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8

echo "## the baked part of the inventory"
mkdir /opt/onebaton-bake/inventory
cd /opt/onebaton-bake/inventory
tar -x -f ../inventory.tar
# Lets a plan detect whether the image matches cluster.yaml.
mkdir -p /usr/share/onebaton
sha256sum <../inventory.tar | cut -d ' ' -f 1 >/usr/share/onebaton/inventory.sha256

list_enabled() {
    find /etc/systemd/system -mindepth 2 -maxdepth 2 -type l -printf '%f\n'
    find /etc -path '/etc/rc[2-5].d/S*' -printf '%f.service\n' | cut -c 4-
}
list_enabled >before

xargs -r -d '\n' apt-get install -q -y --no-install-recommends <package
while IFS= read -r user; do
    getent passwd "$user" >/dev/null || useradd --create-home --shell /bin/bash "$user"
done <user
if [ -d root ]; then
    (cd root && find . -type f -exec sh -c \
        'for file; do install -D -m "$(stat -c %a "$file")" "$file" "/${file#./}"; done' sh {} +)
fi
xargs -r -d '\n' rm -f -- <removed
if [ -d root/usr/local/share/ca-certificates ]; then
    update-ca-certificates
fi
xargs -r -d '\n' systemctl disable -- <disabled
while IFS= read -r unit; do
    # A unit whose file is carried is enabled on the node, when that file has arrived.
    systemctl enable -- "$unit" || echo "## $unit is not in the image: its file has to be carried"
done <unit

# A service that is not known to be harmless waits until onebaton prepares the node for its zone. So
# it never starts in the image's trial, a rehearsal or a clone.
is_harmless() {
    [ ! -f "/etc/systemd/system/$1" ] || return 1
    [ -e "/lib/systemd/system/$(echo "$1" | sed 's/@.*\./@./')" ] || [ -e "/etc/init.d/${1%.*}" ] || return 1
    while IFS= read -r pattern; do
        # shellcheck disable=SC2254 # a pattern
        case $1 in $pattern) return 0 ;; esac
    done </usr/share/onebaton/harmless-units
    return 1
}
{ list_enabled; cat unit; } | sort -u | grep -v -x -F -f before | while IFS= read -r unit; do
    is_harmless "$unit" && continue
    mkdir -p "/lib/systemd/system/$unit.d"
    printf '[Unit]\nConditionPathExists=/var/lib/onebaton/services-allowed\n' \
        >"/lib/systemd/system/$unit.d/onebaton-held.conf"
    printf '%s\n' "$unit"
done >/usr/share/onebaton/held-units
