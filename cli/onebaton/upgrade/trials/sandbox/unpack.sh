# shellcheck shell=bash
# Make a root directory from the archive of pack.sh on standard input.
: "${root:?}" "${uid:?}"

install -d -m 0700 "${root%/*}"
umask 022
mkdir "$root"
cd "$root" || exit
tar -x -f - --no-same-owner
mkdir -p dev tmp run/one run/lock/one var/lock/one var/log/one var/lib/one/vms var/tmp
# A container may create no devices. Ordinary files do for these programs.
: > dev/null
head -c 1M /dev/urandom > dev/urandom
echo "oneadmin:x:$uid:$uid::/var/lib/one:" > etc/passwd
echo "oneadmin:x:$uid:" > etc/group
echo '127.0.0.1 localhost' > etc/hosts
# Under its own name, it would be taken for this node's server.
mv usr/bin/oned usr/bin/onebaton-trial
