#!/bin/bash
# Gives this machine a real rpm database that owns its files, takes dpkg's away, and then changes
# files as an operator would.
set -eu
umask 022

rm /etc/apt/sources.list.d/test.list
apt-get update -q >/dev/null
DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends rpm >/dev/null
mkdir -p /etc/rpm /var/cache/dnf /tmp/build /etc/zabbix
echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros.db
rm /usr/share/onebaton/configuration.tar.gz
printf '[Service]\nExecStart=true\n[Install]\nWantedBy=multi-user.target\n' >/usr/lib/systemd/system/crond.service
echo 'Server=127.0.0.1' >/etc/zabbix/agent.conf
touch /etc/tuned.conf

# package NAME VERSION: build and install one with the files on standard input.
package() {
    local root=/tmp/build/$1
    mkdir "$root"
    cat >"$root.list"
    tar -c -f - --no-recursion --verbatim-files-from -T "$root.list" 2>/dev/null | tar -x -C "$root"
    {
        printf 'Name: %s\nVersion: %s\nRelease: 1\nSummary: -\nLicense: MIT\n' "$1" "$2"
        printf 'BuildArch: noarch\nAutoReqProv: no\n%%description\n-\n%%files\n'
        while IFS= read -r path; do
            if [ -d "$path" ] && [ ! -L "$path" ]; then printf '%%dir '; fi
            echo "\"$path\""
        done <"$root.list"
    } >"$root.spec"
    rpmbuild -bb --quiet --noclean --buildroot "$root" --define '_rpmdir /var/cache/dnf' \
        --define '_build_id_links none' --define '_binary_payload w1.gzdio' "$root.spec" 2>/dev/null
    rpm -i --justdb --nodeps --force-debian "/var/cache/dnf/noarch/$1-$2-1.noarch.rpm"
}
find /etc/one /var/lib/one/remotes | package opennebula 6.10.0
echo /usr/lib/systemd/system/crond.service | package cronie 1.5.7
find /etc/zabbix | package zabbix-agent 6.0.0
echo /etc/tuned.conf | package tuned 2.22.0
find /etc /usr/local /opt -xdev \( -path /etc/one -o -path /etc/zabbix -o -path /etc/tuned.conf \
    -o -path /opt/large -o -name '*[ $]*' \) -prune -o -print | package setup 2.13.7
mv /usr/bin/dpkg-query /usr/bin/dpkg-query.gone
printf 'ID="almalinux"\nVERSION_ID="9.4"\n' >/usr/lib/os-release

echo 'VM_RESTRICTED_ATTR = "COST_CENTRE"' >>/etc/one/oned.conf
echo '@daily root true' >/etc/cron.d/added-later
echo 'dateext' >>/etc/logrotate.conf
echo 'Server=192.0.2.70' >/etc/zabbix/agent.conf
echo '@daily true' | install -m 0600 /dev/stdin /var/spool/cron/root
systemctl enable --quiet crond.service
mkdir -p /etc/pki/ca-trust/source/anchors
openssl req -x509 -newkey ed25519 -nodes -subj /CN=office -keyout /dev/null \
    -out /etc/pki/ca-trust/source/anchors/office.pem 2>/dev/null
