# shellcheck shell=sh
# Runs on a hypervisor as oneadmin. Prints one line: "software", the distribution, its version, the
# package manager, and NAME=VERSION of OpenNebula's main packages, separated by "|".
ID='' ID_LIKE='' VERSION_ID=''
[ -r /etc/os-release ] || { echo "it has no /etc/os-release"; exit 1; }
# shellcheck disable=SC1091 # a file of the hypervisor
. /etc/os-release
case "$ID $ID_LIKE" in
  *debian* | *ubuntu*) manager=apt ;;
  *suse*) manager=zypper ;;
  *) manager=dnf ;;
esac
set -- 'opennebula-node-*' opennebula-common opennebula-rubygems opennebula
if [ $manager = apt ]; then
  # Status 1: no package matches. A removed package is listed while its configuration exists.
  listed=$(dpkg-query -W -f '${db:Status-Status} ${Package}=${Version}\n' "$@") || [ $? = 1 ] || exit 1
else
  listed=$(rpm -qa --qf 'installed %{NAME}=%{VERSION}\n' "$@") || exit 1
fi
listed=$(echo "$listed" | sed -n -E 's/^(installed|triggers-\w+) //p; s/^(half-\w+|unpacked) (.*)=.*/\2=0/p')
echo "software|$ID|$VERSION_ID|$manager|$(echo "$listed" | tr '\n' ' ')"
