# shellcheck shell=bash
# On a hypervisor, before and after the installation of packages that move the drivers' directory: keep
# the former drivers working (docs/hypervisors.md, "When the drivers' directory moves").
: "${former:?}" "${directory:?}" "${helpers:?}"
: "${present:?}"  # the leader's directory
: "${is_installed?}"
source ../../machines/node/access/errors.sh
rules=/etc/sudoers.d/onebaton-former-drivers

# Only what oneadmin may run already, in either place. sudo ignores a file with a dot in its name.
granted=$(sudo -l -U oneadmin | cat)
{
  echo "# For OpenNebula's drivers in $former. onebaton removes this file once they cannot run again."
  for helper in $helpers; do
    if grep -q -w -F "${helper##*/}" <<< "$granted"; then
      echo "oneadmin ALL=(ALL:ALL) NOPASSWD:SETENV: $former/$helper"
    fi
  done
} > $rules.new
chmod 0440 $rules.new
visudo -c -q -f $rules.new
sync $rules.new
mv $rules.new $rules
[ -n "$is_installed" ] || exit 0

[ -d "$directory" ] || fail drivers-directory-missing "the packages have not created $directory" ""
# A new leader finds these drivers there until it has installed its own.
if [ -e "$present/VERSION" ] && [ ! -e "$directory/VERSION" ]; then
  runuser -u oneadmin -- rsync --archive --exclude /VERSION "$present/" "$directory/"
  runuser -u oneadmin -- rsync --archive "$present/VERSION" "$directory/"
fi
# The new packages no longer keep systemd from deleting old files there.
mkdir -p /etc/tmpfiles.d
echo "x $former/*" > /etc/tmpfiles.d/onebaton-former-drivers.conf
