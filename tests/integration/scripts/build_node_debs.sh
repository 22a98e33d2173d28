#!/bin/bash
# Builds two small packages with the names of OpenNebula's, in three releases, as a flat repository
# in /srv/www/Debian/12. The installation waits while /run/slow exists, and fails if /run/broken does.
set -eu

mkdir -p /srv/www/Debian/12
cd /srv/www/Debian/12
# package NAME RELEASE DEPENDS
package() {
    local root file=$1_$2.deb
    root=$(mktemp -d)
    install -d -m 0755 "$root" "$root/DEBIAN" "$root/etc"
    echo "$2" >"$root/etc/$1.conf"
    echo "/etc/$1.conf" >"$root/DEBIAN/conffiles"
    printf 'Package: %s\nVersion: %s-1\nArchitecture: all\nDepends: %s\nMaintainer: -\nDescription: -\n' \
        "$@" | tee -a Packages >"$root/DEBIAN/control"
    install /dev/stdin "$root/DEBIAN/postinst" <<'SCRIPT'
#!/bin/sh
while [ -e /run/slow ]; do sleep 0.2; done
[ ! -e /run/broken ] || { echo "cannot configure libvirt"; exit 1; }
SCRIPT
    dpkg-deb --build "$root" "$file" >/dev/null
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' \
        "$file" "$(stat -c %s "$file")" "$(sha256sum <"$file" | cut -c 1-64)" >>Packages
}
for release in 6.10.0 7.2.0 7.4.0; do
    needs=bash
    [ $release != 7.2.0 ] || needs=libmissing
    package opennebula-common $release $needs
    package opennebula-node-kvm $release "opennebula-common (= $release-1)"
done
