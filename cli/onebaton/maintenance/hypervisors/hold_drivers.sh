# shellcheck shell=bash
# On an old front-end that is a hypervisor too: keep its drivers, which run with its packages.
#
# oned copies its drivers with rsync before it starts an agent, and the host fails if that copy does.
# So a wrapper lets the copy succeed in another directory. It does so only while oned is masked here
# and still has this release: after a rollback or an upgrade, it passes everything on.
: "${drivers:?}"
held=/var/lib/onebaton-held link=/usr/local/bin/rsync

if [ -e $link ] && [ "$(readlink $link)" != $held/rsync ]; then
  echo "$link exists: move it away until \`onebaton finalize\`" >&2
  exit 1
fi
install -d -m 0755 $held
install -d -o oneadmin $held/drivers
# If the new release has moved the directory, it looks for these drivers there. VERSION comes last,
# because it shows that the copy is complete.
if [ ! -e "$drivers/VERSION" ]; then
  install -d -o oneadmin -g oneadmin "$drivers"
  runuser -u oneadmin -- /usr/bin/rsync -aL --exclude /VERSION /var/lib/one/remotes/ "$drivers/" </dev/null
  runuser -u oneadmin -- /usr/bin/rsync -aL /var/lib/one/remotes/VERSION "$drivers/" </dev/null
fi
{
  echo '#!/bin/bash'
  printf 'drivers=%q held=%q release=%q\n' "${drivers%/}" $held "$(< /var/lib/one/remotes/VERSION)"
  cat <<'WRAPPER'
shopt -s extglob
target=${!#}
if [[ $1 == --server && $2 != --sender && ${target%%+(/)} == "$drivers" &&
  /etc/systemd/system/opennebula.service -ef /dev/null &&
  $(< /var/lib/one/remotes/VERSION) == "$release" ]]; then
  if [ ! -e "$drivers/VERSION" ]; then
    /usr/bin/rsync -aL --exclude /VERSION /var/lib/one/remotes/ "$drivers/" &&
      /usr/bin/rsync -aL /var/lib/one/remotes/VERSION "$drivers/"
  fi </dev/null >&2
  set -- "${@:1:$#-1}" "$held/drivers/"
fi
exec /usr/bin/rsync "$@"
WRAPPER
} > $held/rsync.new
chmod 0755 $held/rsync.new
mv $held/rsync.new $held/rsync
ln -sfn $held/rsync $link
