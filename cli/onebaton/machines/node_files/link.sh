# shellcheck shell=bash
# Create symbolic links. Reads the path of each and its target, a line each.
source isolated.sh

umask 022
while IFS= read -r path && IFS= read -r target; do
  [ "$(readlink "$path")" != "$target" ] || continue
  if is_isolated && [ ! -e "$target" ] && [[ $path == /var/lib/one/datastores* ]]; then continue; fi
  owner=root
  [[ $path != /var/lib/one/* ]] || owner=oneadmin
  runuser -u $owner -- mkdir -p "${path%/*}/"
  # The packages create empty directories for datastores. One with content is never replaced.
  if [ -d "$path" ] && [ ! -L "$path" ]; then
    find "$path" -xdev -mindepth 1 -maxdepth 1 -type d -empty -delete
    rmdir "$path"
  fi
  runuser -u $owner -- ln -s -f -n -- "$target" "$path"
done
