#!/bin/sh
# Keeps OpenNebula's configuration as the image has it. A rollout compares nodes with this archive,
# to carry over the operator's changes.
set -eu

echo "## keeping the configuration"
set -- usr/share/onebaton/inventory.sha256
# With migrators, onecfg takes the files of this list from an older release to this one.
if [ -n "$(ls -A /usr/share/one/onecfg/migrators 2>/dev/null)" ]; then
    set -- "$@" usr/share/one/onecfg/etc/files.yaml
fi
# A time zone that a script has set. Otherwise nodes get that of the old servers.
if [ "$(date -d 2025-01-15 +%z)$(date -d 2025-07-15 +%z)" != +0000+0000 ]; then
    set -- "$@" etc/localtime
fi
tar -c -C / --sort=name --mtime=@0 --exclude='*.pyc' -f - etc/one var/lib/one/remotes "$@" |
    gzip -n > /usr/share/onebaton/configuration.tar.gz
