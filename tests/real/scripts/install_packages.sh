#!/bin/sh
# Installs PACKAGES into an image, with OpenNebula at VERSION.
# SOURCE is the repository as sources.list names it. KEY is its public key; empty if it is unsigned.
set -eu
: "${VERSION:?}" "${PACKAGES:?}" "${SOURCE:?}" "${KEY?}"
export DEBIAN_FRONTEND=noninteractive

trust=trusted=yes
if [ -n "$KEY" ]; then
    printf '%s\n' "$KEY" >/etc/apt/keyrings/opennebula.asc
    trust=signed-by=/etc/apt/keyrings/opennebula.asc
fi
echo "deb [$trust] $SOURCE" >/etc/apt/sources.list.d/opennebula.list
printf 'Package: opennebula*\nPin: version %s*\nPin-Priority: 1001\n' "$VERSION" \
    >/etc/apt/preferences.d/opennebula.pref

# No service starts during the installation.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod 0755 /usr/sbin/policy-rc.d
apt-get update -q
# shellcheck disable=SC2086 # a list of words
apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io $PACKAGES
apt-get clean
rm /usr/sbin/policy-rc.d

systemctl disable apt-daily.timer apt-daily-upgrade.timer
if [ -e /usr/bin/oned ]; then
    systemctl disable opennebula.service
fi
