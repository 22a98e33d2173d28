# shellcheck shell=bash
# Put the files of the archive on standard input in place, and reload units. If one of them fails,
# the former files return. Otherwise those stay in a directory that only root can read.
: "${restarted?}"  # units that are reloaded, or restarted if they cannot
: "${reloaded?}"  # units that are reloaded if they can
source ../../machines/node/access/errors.sh

umask 077
mkdir -p /var/lib/onebaton/renewed
work=$(mktemp -d "/var/lib/onebaton/renewed/$(date -u +%Y%m%dT%H%M%S)-XXXX")
trap 'rm -rf "$work/.new"' EXIT
mkdir "$work/.new"
tar -x -p -f - -C "$work/.new"
# A lost connection must not leave a certificate without its key.
trap '' HUP PIPE
# Links come last, so that their targets exist.
mapfile -d '' names < <(cd "$work/.new" && find . -type f -print0 && find . -type l -print0)
cd / || exit
for name in "${names[@]}"; do
  if [[ -e $name || -L $name ]]; then cp -a --parents "$name" "$work"; fi
done
units=()
for unit in $restarted $reloaded; do
  systemctl is-active --quiet -- "$unit" || continue
  if [[ " $restarted " == *" $unit "* || $(systemctl show --value -p CanReload -- "$unit") == yes ]]; then
    units+=("$unit")
  fi
done

put_from() {
  for name in "${names[@]}"; do
    if [[ -e $1/$name || -L $1/$name ]]; then
      (umask 022; mkdir -p "${name%/*}")
      cp -a -T --remove-destination "$1/$name" "$name.onebaton-new"
      mv -f -T "$name.onebaton-new" "$name"
    else
      rm -f "$name"
    fi
  done
}
put_from "$work/.new"
for unit in "${units[@]}"; do
  systemctl reload-or-restart -- "$unit" 2>/dev/null && systemctl is-active --quiet -- "$unit" && continue
  put_from "$work"
  systemctl reload-or-restart -- "${units[@]}" 2>/dev/null || true
  fail reload-failed "$unit on {host} does not accept the renewed files, and has its former ones again" \
    "Read its log: onebaton exec --root --node {host} -- journalctl -u $unit"
done
