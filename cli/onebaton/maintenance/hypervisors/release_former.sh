# shellcheck shell=bash
# On a hypervisor that has the leader's drivers: remove the files of keep_former.sh.
: "${drivers:?}" "${release:?}"

[ "$(tail -n 1 "$drivers/VERSION" 2>/dev/null)" = "$release" ] || exit 0
rm -f /etc/sudoers.d/onebaton-former-drivers /etc/tmpfiles.d/onebaton-former-drivers.conf
