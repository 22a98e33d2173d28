#!/bin/bash
# Signs the repository of build_node_debs.sh, builds one for dnf beside it, and serves both on the
# loopback to the user "customer". Prints the public key.
set -eu
exec 3>&1 >/dev/null

sources=(-o Dir::Etc::SourceParts=/root/sources.list.d -o Dir::Etc::SourceList=/root/sources.list)
apt-get "${sources[@]}" update -q
DEBIAN_FRONTEND=noninteractive apt-get "${sources[@]}" install -q -y --no-install-recommends \
    busybox createrepo-c dnf gpg gpg-agent rpm
rm -f /var/lib/apt/lists/*_*
gpg --batch --passphrase '' --quick-generate-key lab rsa2048 sign never
gpg --armor --export >&3
cd /srv/www/Debian/12
printf 'Date: %s\nSHA256:\n %s %s Packages\n' "$(date -Ru)" "$(sha256sum <Packages | cut -c 1-64)" \
    "$(stat -c %s Packages)" | gpg --clearsign >InRelease

mkdir -p /etc/rpm /etc/dnf/vars "/srv/www/AlmaLinux/9/$(uname -m)"
cd /srv/www/AlmaLinux/9/*
printf '%%_dbpath /var/lib/rpm\n%%_gpg_name lab\n%%__gpg /usr/bin/gpg\n' >/etc/rpm/macros.lab
echo 9 >/etc/dnf/vars/releasever
for release in 6.10.0 7.2.0 7.4.0; do
    {
        printf 'Name: opennebula-node-kvm\nVersion: %s\nRelease: 1\nSummary: -\nLicense: MIT\n' $release
        [ $release != 7.2.0 ] || echo 'Requires: libmissing'
        printf 'BuildArch: noarch\n%%description\n-\n%%files\n%%post -p <lua>\n'
        echo 'if posix.access("/run/broken") then error("cannot configure libvirt") end'
    } >/tmp/node.spec
    rpmbuild -bb --quiet --define "_rpmdir $PWD" /tmp/node.spec
done
rpmsign --addsign noarch/*.rpm
createrepo_c .
echo '/:customer:only-for-tests' >/etc/httpd.conf
systemd-run --quiet busybox httpd -f -p 127.0.0.1:8000 -h /srv/www
