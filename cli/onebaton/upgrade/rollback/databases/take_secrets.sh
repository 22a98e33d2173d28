# shellcheck shell=bash
# On an old server, after activate.sh: passwords and ssh keys may have changed since the cut. Standard
# input has the new servers', as an archive.
# For a server without Raft: the running operations, as upgrade/operations/history.sh prints records.
: "${interrupted?}"
source places.sh

take_turn
[ -e "$kept/secrets.tar" ]
umask 077
mkdir -p "$kept/new"
trap 'rm -rf "$kept/new"' EXIT
tar -x --no-same-owner -f - -C "$kept/new"
cd /var/lib/one || exit
changed=()
for file in "$kept"/new/{.one/*_auth,.ssh/id_*}; do
  name=${file#"$kept/new/"}
  # The secrets of services that the old release lacks are left out.
  if [[ -f $file && ($name == .ssh/* || -e $name) ]] && ! cmp -s "$file" "$name"; then changed+=("$name"); fi
done
for name in ${changed[@]+"${changed[@]}"}; do
  # Other machines may still accept only the replaced key, so it outlives the rollback.
  [[ $name != .ssh/* || ! -e $name ]] || install -D -m 0600 --backup=numbered "$name" "/var/lib/onebaton/replaced-keys/${name##*/}"
  install -D -m 0600 -o oneadmin -g oneadmin "$kept/new/$name" "$name"
  sync "$name"
done
# These lists differ between machines, so they only gain lines. The new nodes' own are left out.
for name in .ssh/{authorized_keys,known_hosts}; do
  [[ -f $name && -f $kept/new/$name ]] || continue
  added=$(grep -v -x -F -f "$name" "$kept/new/$name" | grep -v ' onebaton@[0-9.]*$' || true)
  [ -z "$added" ] || printf '\n%s\n' "$added" >> "$name"
done
printf %s "$interrupted" > /run/onebaton-interrupted
systemctl --no-block try-reload-or-restart opennebula-ssh-agent.service 2>/dev/null || true
