#!/bin/sh
# The commands of OpenNebula's guide "Upgrading Single Front-End" while oned is down, from release
# OLD to NEW. SOURCE is the new repository as sources.list names it.
# With STEP=download, it only fetches the packages, which favours the guide.
set -eu
: "${OLD:?}" "${NEW:?}" "${SOURCE:?}" "${STEP:?}"
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
units='opennebula opennebula-flow opennebula-gate opennebula-hem'

install_packages() {
    # shellcheck disable=SC2046 # only some repositories have the migrators as a package
    apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-confold "$@" \
        opennebula opennebula-gate opennebula-flow opennebula-fireedge \
        $(apt-cache pkgnames opennebula-migration)
}
as_oneadmin() { runuser -u oneadmin -- env HOME=/var/lib/one "$@"; }
timed() {
    name=$1 began=$(date +%s)
    shift
    "$@" >&2
    echo "$name $(($(date +%s) - began)) s"
}

if [ "$STEP" = download ]; then
    sed -i -E "s|\] .*|] $SOURCE|" /etc/apt/sources.list.d/opennebula.list
    sed -i "s/version $OLD/version $NEW/" /etc/apt/preferences.d/opennebula.pref
    apt-get update -q
    install_packages --download-only
    exit
fi

cd /var/lib/one
# shellcheck disable=SC2086 # a list of words
timed stop systemctl stop $units opennebula-scheduler
timed packages install_packages
timed 'onecfg upgrade' onecfg upgrade --from "$OLD" --to "$NEW"
timed 'onedb upgrade' as_oneadmin onedb upgrade -v
timed 'onedb fsck' as_oneadmin onedb fsck
systemctl daemon-reload
# shellcheck disable=SC2086 # a list of words
timed start systemctl start $units
