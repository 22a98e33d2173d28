# shellcheck shell=sh
# Runs on a hypervisor as oneadmin. Prints one line: "machine", the address of this login, the host
# name, the release of the drivers, whether a reboot is due, and the software, separated by "|".
: "${drivers:?}"

address=$(echo "$SSH_CONNECTION" | cut -d ' ' -f 3)
release=$(tail -n 1 "$drivers/VERSION" 2>/dev/null | tr -c -d '[:alnum:].-')
reboot=no
[ ! -e /run/reboot-required ] || reboot=yes
software=$(
exec 2>&1
# shellcheck disable=SC3046,SC3051 # replaced by that file before it is sent
source ../cloud/host_software.sh
) || { echo "$software"; exit 1; }
echo "machine|$address|$(uname -n)|$release|$reboot|$(echo "$software" | tail -n 1)"
