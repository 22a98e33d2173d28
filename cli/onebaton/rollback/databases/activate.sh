# shellcheck shell=bash
# On an old server: exchange its database for the converted one. Passwords and ssh keys may have
# changed since the cut, so it also gets the new servers' secrets, as an archive on standard input.
: "${cutover:?}"
# For a server without Raft: the running operations, as operations/history.sh prints records.
: "${interrupted?}"
source ../../node/unit.sh
source places.sh

take_turn
require_no_oned
umask 077
mkdir -p "$kept/new"
trap 'rm -rf "$kept/new"' EXIT
tar -x --no-same-owner -f - -C "$kept/new"
cd /var/lib/one || exit
changed=()
for file in "$kept"/new/{.one/*_auth,.ssh/id_*,.ssh/authorized_keys,.ssh/known_hosts}; do
  name=${file#"$kept/new/"}
  # The secrets of services that the old release lacks are left out.
  if [[ -f $file && ($name == .ssh/* || -e $name) ]] && ! cmp -s "$file" "$name"; then changed+=("$name"); fi
done
tar -c -h -f - .one/*_auth | put "$kept/secrets.tar"
put "$kept/cutover" <<< "$cutover"

if uses_sqlite; then
  ln "$own_file" "$own_file.original"
  sync "$own_file.converted"
  mv -f "$own_file.converted" "$own_file"
  sync "${own_file%/*}"
else
  [ -n "$(moves "$converted" "$database")" ]
  exchange "$converted" "$original"
fi
for name in ${changed[@]+"${changed[@]}"}; do
  install -D -m 0600 -o oneadmin -g oneadmin "$kept/new/$name" "$name"
  sync "$name"
done
printf %s "$interrupted" > /run/onebaton-interrupted
systemctl --no-block try-reload-or-restart opennebula-ssh-agent.service 2>/dev/null || true
