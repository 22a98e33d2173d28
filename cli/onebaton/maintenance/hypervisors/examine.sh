# shellcheck shell=sh
# Runs on a hypervisor as oneadmin. Prints one line: "machine", the address of this login, the host
# name, the release of the drivers, whether a reboot is due, whether keep_former.sh has finished, and
# the software, separated by "|".
: "${drivers:?}"

address=$(echo "$SSH_CONNECTION" | cut -d ' ' -f 3)
# After the drivers' directory has moved, those count from which an agent is still running.
running=$(pgrep -a -u "$(id -u)" -f '/monitord-client[.]rb ' |
  sed -n -E 's,^[0-9]+ [^ ]*ruby[^ ]* (/[^ ]+)/im/(kvm|qemu|lxc)[.]d/monitord-client[.]rb .*,\1,p' |
  while read -r place; do [ "$(realpath -m "$place")" = "$(realpath -m "$drivers")" ] || echo "$place"; done | head -n 1)
drivers=${running:-$drivers}
keeps=no
[ ! -e /etc/tmpfiles.d/onebaton-former-drivers.conf ] || keeps=yes
release=$(tail -n 1 "$drivers/VERSION" 2>/dev/null | tr -c -d '[:alnum:].-')
reboot=no
[ ! -e /run/reboot-required ] || reboot=yes
# RHEL has no such file. The command is a plugin of dnf, which also exits with 1 after an error.
if program=$(command -v needs-restarting) || program="$(command -v dnf) needs-restarting"; then
  # shellcheck disable=SC2086 # one or two words
  said=$(LC_ALL=C timeout 8 $program -r </dev/null 2>&1) && status=0 || status=$?
  case "$status $said" in *[Ee]rror* | *"No such command"*) ;; "1 "*) reboot=yes ;; esac
fi
software=$(
exec 2>&1
# shellcheck disable=SC3046,SC3051 # replaced by that file before it is sent
source ../../checks/cloud/host_software.sh
) || { echo "$software"; exit 1; }
echo "machine|$address|$(uname -n)|$release|$reboot|$keeps|$(echo "$software" | tail -n 1)"
