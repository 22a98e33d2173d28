#!/bin/bash
# Builds a package for each of the STANZAS into the repository DIRECTORY, in the FORMAT deb or rpm.
# A field "Sudoers: NAME TEXT" becomes the configuration file /etc/sudoers.d/NAME.
set -eu
: "${STANZAS:?}" "${DIRECTORY:?}" "${FORMAT:?}"
umask 022
rm -rf "$DIRECTORY"
mkdir -p "$DIRECTORY"
cd "$DIRECTORY"

field() { sed -n "s/^$1: //p" "$stanza"; }
build_deb() {
    mkdir "$root/DEBIAN"
    touch "$root/etc/$root.stamp"  # dpkg drops a package that has no file of its own
    [ -z "$file" ] || echo "/etc/sudoers.d/$file" >"$root/DEBIAN/conffiles"
    printf 'Architecture: all\nMaintainer: -\nDescription: -\n' | cat "$stanza" - | tee -a Packages >"$root/DEBIAN/control"
    dpkg-deb --build "$root" "$root.deb"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' \
        "$root.deb" "$(stat -c %s "$root.deb")" "$(sha256sum <"$root.deb" | cut -c 1-64)" >>Packages
}
build_rpm() {
    {
        sed -E 's/^Package/Name/; s/^Depends/Requires/; s/^(Version.*)-/\1\nRelease: /; s/[()]//g; /^Sudoers/ d' "$stanza"
        printf 'Summary: -\nLicense: MIT\nBuildArch: noarch\n%%description\n-\n%%files\n'
        [ -z "$file" ] || echo "%config(noreplace) /etc/sudoers.d/$file"
    } >"$root.spec"
    rpmbuild -bb --quiet --buildroot "$PWD/$root" --define "_rpmdir $PWD" "$root.spec"
}

awk -v RS= '{ print > (NR ".stanza") }' <<<"$STANZAS"
for stanza in *.stanza; do
    root=$(field Package)
    read -r file text <<<"$(field Sudoers)"
    mkdir -p "$root/etc/sudoers.d"
    [ -z "$file" ] || echo "$text" >"$root/etc/sudoers.d/$file"
    "build_$FORMAT"
done
if [ "$FORMAT" = rpm ]; then
    rpmsign --addsign noarch/*.rpm
    createrepo_c .
fi
