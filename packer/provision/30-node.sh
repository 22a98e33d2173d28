#!/bin/sh
# Files and units of a node.
set -eu
bake=/opt/onebaton-bake

echo "## files and units"
cd "$bake/files"
find . -type f | while read -r file; do
    mode=0644
    case $file in ./usr/local/lib/onebaton/*) mode=0755 ;; esac
    install -D -o root -g root -m "$mode" "$file" "/${file#./}"
done
cd /

systemctl enable onebaton-host-keys.service onebaton-first-boot.service onebaton-supervisor.service
systemctl enable ssh.service mariadb.service
# A node gets its server id, secrets and database first; then its oned is started.
systemctl disable opennebula.service
# The vip hook starts these on the leader, but only where they are enabled; none starts before
# the node has its zone's secrets (AssertFileNotEmpty= in their units).
for package in $ONEBATON_PACKAGES; do
    service=${package%%=*}.service
    case ${package%%=*} in
        opennebula-flow | opennebula-gate | opennebula-form | \
        opennebula-fireedge | opennebula-sunstone)
            systemctl enable "$service" ;;
        opennebula-ks)
            # The vip hook does not know it. It runs where the hook starts opennebula-hem.
            systemctl disable "$service"
            mkdir -p /etc/systemd/system/opennebula-hem.service.d
            printf '[Unit]\nWants=%s\nPropagatesStopTo=%s\n' "$service" "$service" \
                > /etc/systemd/system/opennebula-hem.service.d/onebaton-ks.conf
            # It fails until the marketplace has been monitored, which outlasts its start limit.
            mkdir -p "/etc/systemd/system/$service.d"
            printf '[Unit]\nStartLimitIntervalSec=0\n' > "/etc/systemd/system/$service.d/onebaton.conf" ;;
    esac
done
# A recommended package may bring libpam-systemd, which packages.list avoids.
systemctl mask user@.service
# Nodes are replaced and never upgraded in place.
systemctl disable apt-daily.timer apt-daily-upgrade.timer
