#!/bin/sh
# Stands for the distribution's updates: every bake finds a newer version of this package.
set -eu
directory=$(mktemp -d)
chmod 755 "$directory"
mkdir "$directory/DEBIAN"
cat >"$directory/DEBIAN/control" <<CONTROL
Package: weekly-update
Version: $(date +%s)
Architecture: all
Maintainer: root <root@example.org>
Description: a package that is always newer
CONTROL
dpkg-deb --build "$directory" "$directory.deb"
dpkg --install "$directory.deb"
rm -r "$directory" "$directory.deb"
