#!/bin/sh
# Reports facts about a booted machine, a line each: ``onebaton-fact KEY VALUE``. A key may repeat.
# systemd's private socket is created at boot. Host keys and root's authorized_keys must be newer
# (a trial over ssh adds the latter): those that are older were in the image.
# shellcheck disable=SC3046,SC3051 # onebaton puts the file in this place
source driver_messages.sh

fact() { printf 'onebaton-fact %s %s\n' "$1" "$2"; }
fact unit-load "$(systemctl show --property=LoadState --value opennebula.service)"
fact unit-active "$(systemctl show --property=ActiveState --value opennebula.service)"
fact unit-enabled "$(systemctl is-enabled opennebula.service 2>&1)"
for unit in ssh mariadb onebaton-supervisor; do
    fact "active-$unit" "$(systemctl is-active "$unit.service")"
    fact "enabled-$unit" "$(systemctl is-enabled "$unit.service" 2>&1)"
done
for unit in onebaton-first-boot onebaton-host-keys; do
    fact "enabled-$unit" "$(systemctl is-enabled "$unit.service" 2>&1)"
    fact "result-$unit" "$(systemctl show --property=Result --value "$unit.service")"
done
# MariaDB 11.1 renamed the variable.
fact isolation "$(mariadb --skip-column-names --batch --execute "SHOW GLOBAL VARIABLES
    WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')" 2>&1 |
    head -n 1 | cut -f 2)"
# sshd shows `prohibit-password` by its older name.
fact root-login "$(sshd -T 2>&1 |
    sed -n 's/without-password/prohibit-password/; s/^permitrootlogin //p')"
fact password-login "$(sshd -T 2>&1 | sed -n 's/^passwordauthentication //p')"
for program in oned onedb; do
    fact "program-$program" "$(command -v "$program")"
done
dpkg-query --show --showformat='${db:Status-Abbrev} ${Package} ${Version}\n' |
    while read -r status package version; do
        case $status-$package in
            ii-*) fact package "$package $version" ;;
        esac
    done
fact machine-id "$(cat /etc/machine-id)"
find /etc/ssh -name 'ssh_host_*_key' -type f | while read -r file; do
    fact host-key "$file"
done
find /etc/ssh -name 'ssh_host_*_key' -type f ! -newercc /run/systemd/private |
    while read -r file; do fact old-host-key "$file"; done
for folder in /var/lib/one/.one /var/lib/one/.ssh /root/.ssh; do
    if [ -d "$folder" ]; then
        find "$folder" -mindepth 1 ! \( -path /root/.ssh/authorized_keys \
            -newercc /run/systemd/private \) | while read -r file; do fact left "$file"; done
    fi
done
find / -xdev \( -path /proc -o -path /sys -o -path /usr -o -path /var/lib/dpkg \) -prune \
    -o -type f -name '*_auth' -print | while read -r file; do fact credentials "$file"; done
grep -rlsi -e opennebula -e onebaton /etc/apt | while read -r file; do fact source "$file"; done
fact configuration "$(base64 -w 0 /usr/share/onebaton/configuration.tar.gz)"
fact driver-messages "$(list_driver_messages)"
fact looked yes
