# shellcheck shell=sh
# Runs as oneadmin on a hypervisor: log in to a front-end, as the drivers do when a VM is undeployed.
: "${hostname:?}"  # that oned gives to its drivers
: "${place:?}"  # the same; or the node's address, if that name leads to the leader only
: "${machine:?}"  # the host name of the front-end that has to answer
: "${connect_s:?}"
alias=
[ "$place" = "$hostname" ] || alias="-o HostKeyAlias=$hostname"
# shellcheck disable=SC2086 # no argument at all without an alias
found=$(ssh -n -o BatchMode=yes -o ConnectTimeout="$connect_s" -o ControlPath=none \
  -o LogLevel=ERROR $alias -- "$place" uname -n) || exit
found=$(printf '%s\n' "$found" | tail -n 1)
[ "$found" = "$machine" ] || { echo "$place leads to $found"; exit 1; }
