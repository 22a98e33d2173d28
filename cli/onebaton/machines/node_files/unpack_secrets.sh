# shellcheck shell=bash
# Replace the secrets by those in an archive on standard input, and print their digest. The new ones
# are complete, and readable by oneadmin alone, before the old ones are replaced.
: "${names:?}"  # by which the drivers may log in to this machine, separated by commas
source ../node/inspection/secret_digest.sh

aside=/var/lib/one/.onebaton-aside  # what this machine held before
umask 077
cd /var/lib/one || exit
rm -rf .onebaton-new
mkdir .onebaton-new
tar -x --no-same-owner -f - -C .onebaton-new
[ -s .onebaton-new/.one/one_auth ]
# The copied file knows this address with the keys of an earlier machine, if at all.
if [ -d .onebaton-new/.ssh ]; then
  known=.onebaton-new/.ssh/known_hosts
  touch $known
  sed -i "/ onebaton@${names%%,*}\$/ d" $known
  [ -z "$(tail -c 1 $known)" ] || echo >> $known
  awk -v names="$names" -v mark="onebaton@${names%%,*}" '{ print names, $1, $2, mark }' \
    /etc/ssh/ssh_host_*_key.pub >> $known
fi
chown -R -h oneadmin:oneadmin .onebaton-new
find .onebaton-new -type d -exec chmod 0700 {} +
find .onebaton-new -type f -exec chmod 0600 {} +
rm -rf "$aside"
mkdir "$aside"
for folder in .one .ssh .ssh-oneprovision; do
  [ -d ".onebaton-new/$folder" ] || continue
  [ ! -e "$folder" ] || cp -a "$folder" "$aside/"
  [ ! -L "$folder" ] || rm "$folder"
  install -d -m 0700 -o oneadmin -g oneadmin "$folder"
  # Each file is replaced by a rename, so it is never missing for a server that runs or starts here.
  find "$folder" -mindepth 1 -maxdepth 1 ! -lname '/run/onebaton-relay/*' -print0 | while IFS= read -r -d '' old; do
    [[ -f $old && -f .onebaton-new/$old ]] || rm -rf "$old"
  done
  find ".onebaton-new/$folder" -mindepth 1 -maxdepth 1 -exec mv -f -t "$folder" {} +
done
rm -r .onebaton-new
secret_digest
# On a stand-by keep files that only this node has: the migrator created them for the next release
# (7.4: oneform_auth and oneks_auth).
if [ -e /var/lib/onebaton/ahead ] && [ -d "$aside/.one" ]; then
  tar -C "$aside/.one" -c -f - . | tar -C .one -x --skip-old-files -f -
fi
# The ssh agent of OpenNebula's drivers reads its keys only when it starts.
systemctl --no-block try-reload-or-restart opennebula-ssh-agent.service 2>/dev/null || true
