# shellcheck shell=bash
# Print an archive of what was changed in OpenNebula's configuration on this machine: changed and
# added files and links as they are, the originals of changed and removed files below original/, and
# the digests of all originals in the file "digests", because not every original may be found.
#
# Further files: "mounts" has a line of fstab(5) for each network file system below /var/lib/one;
# "version" has OpenNebula's; "own-hostname" is there if HOSTNAME of oned.conf names this machine;
# "addresses" has its own, without the virtual IPs; etc/localtime is there unless the zone is UTC;
# var/lib/onebaton/overlay.json is there if a node has files of configuration.directory.
#
# A machine that onebaton created has the originals in an archive. Elsewhere, packages have them.
: "${vips:?}"
source ../node/inspection/packages.sh
source ../node/inspection/read_conf.sh
source ../node/access/own_names.sh

cd / || exit
folders=(etc/one var/lib/one/remotes)
kept=usr/share/onebaton/configuration.tar.gz
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir "$scratch/original"

files() {
  find -H "${folders[@]}" -type f ! -name '*.pyc' ! -name '*.onebaton-*' ! -name .update -print0 \
    2>/dev/null || true
}
links() { find -H "${folders[@]}" -type l -printf '%p\t%l\n' 2>/dev/null || true; }
# Lines of the first file that are not in the second.
only_in() { awk 'FILENAME == ARGV[1] { other[$0]; next } !($0 in other)' "$2" "$1"; }
# Unpack the originals of the listed files from cached or downloadable packages. Without a
# repository this takes 40 s at most: the script is killed after 60.
unpack_originals() {
  local file name package places=(/var/cache/apt/archives /var/cache/dnf /var/cache/yum "$scratch")
  while read -r file; do
    name=$(package_of "/$file" 2>/dev/null) || true
    [ -n "$name" ] && echo "$name" >> "$scratch/owners" && echo "./$file" >> "$scratch/of-$name"
  done
  for name in $(sort -u "$scratch/owners" 2>/dev/null); do
    package=$(find_package "$name" "${places[@]}")
    if [ -z "$package" ] && [ "$SECONDS" -lt $((20 * ${DEADLINE_FACTOR:-1})) ]; then
      (cd "$scratch" && download_package "$name" >/dev/null 2>&1) || true
      package=$(find_package "$name" "$scratch")
    fi
    [ -z "$package" ] || package_archive "$package" |
      tar -x -f - -C "$scratch/original" -T "$scratch/of-$name" 2>/dev/null || true
  done
}
# An original is known by its digest, so a kept one is never out of date.
find_originals() {
  local sum file
  while read -r sum file; do
    mkdir -p "$scratch/original/${file%/*}"
    cp -p "$answers/$sum" "$scratch/original/$file" 2>/dev/null || echo "$file"
  done < "$scratch/digests" > "$scratch/unknown"
  unpack_originals < "$scratch/unknown"
  while read -r file; do
    sum=$("$digest" 2>/dev/null < "$scratch/original/$file") || continue
    keep_answer "${sum%% *}" "$scratch/original/$file"
  done < "$scratch/unknown"
}
names_this_machine() {
  local name address
  name=$(hostname_setting /etc/one/oned.conf)
  [ -n "$name" ] || return 1
  [ "${name%%.*}" != "${HOSTNAME%%.*}" ] || return 0
  for address in $(timeout $((5 * ${DEADLINE_FACTOR:-1})) getent ahostsv4 "$name" | cut -d ' ' -f 1 | sort -u); do
    if [[ " $vips " != *" $address "* && -n $(ip -o address show to "$address/32") ]]; then return 0; fi
  done
  return 1
}

links > "$scratch/links"
if [ -e "$kept" ]; then
  digest=sha256sum
  tar -x -z -f "$kept" -C "$scratch/original"
  (cd "$scratch/original" && files | xargs -0 -r sha256sum) > "$scratch/all"
  only_in "$scratch/links" <(cd "$scratch/original" && links) | cut -f 1 > "$scratch/changed"
else
  digest=$(digest_program)
  mapfile -t packages < <(opennebula_packages)
  packaged_digests "${packages[@]}" | sed -n -E "s,  /(etc/one|var/lib/one/remotes)/,  \1/,p" |
    sort -u > "$scratch/all"
  only_in <(cut -f 1 "$scratch/links") <(packaged_paths "${packages[@]}" | cut -c 2-) > "$scratch/changed"
fi
files | xargs -0 -r "$digest" > "$scratch/present"
only_in "$scratch/all" "$scratch/present" > "$scratch/digests"
only_in "$scratch/present" "$scratch/all" | cut -d ' ' -f 3- >> "$scratch/changed"
cut -d ' ' -f 3- "$scratch/digests" > "$scratch/wanted"
[ -e "$kept" ] || find_originals
# The migrators from OpenNebula 6 read it (docs/opennebula.md, "Schema").
[ ! -e etc/one/sunstone-views.yaml ] || echo etc/one/sunstone-views.yaml >> "$scratch/changed"
[ ! -e var/lib/onebaton/overlay.json ] || echo var/lib/onebaton/overlay.json >> "$scratch/changed"
while read -r source place kind _; do
  [[ $place == /var/lib/one/* ]] || continue
  [[ $kind =~ ^(fuse\.)?(nfs|cifs|smb3|ceph|glusterfs|beegfs) || $source =~ ^([^/]*:|//) ]] || continue
  awk -v place="$place" '$1 !~ /^#/ && $2 == place { print; found = 1 }
    END { exit !found }' etc/fstab ||
    echo "$source $place $kind _netdev 0 0"
done < /proc/mounts > "$scratch/mounts"
tail -n 1 var/lib/one/remotes/VERSION > "$scratch/version" 2>/dev/null || true
own_addresses | { grep -v -x -F -e "${vips// /$'\n'}" || true; } > "$scratch/addresses"
# Both halves of a year count: London has UTC's offset in winter.
if [ "$(date -d 2025-01-15 +%z)$(date -d 2025-07-15 +%z)" != +0000+0000 ]; then
  echo etc/localtime >> "$scratch/changed"
fi
{
  printf '%s\n' digests mounts version addresses
  if names_this_machine; then touch "$scratch/own-hostname"; echo own-hostname; fi
  while read -r file; do
    [ ! -e "$scratch/original/$file" ] || echo "original/$file"
  done < "$scratch/wanted"
} > "$scratch/found"
sort -u -o "$scratch/changed" "$scratch/changed"
tar -c -f - --verbatim-files-from -C / -T "$scratch/changed" -C "$scratch" -T "$scratch/found"
