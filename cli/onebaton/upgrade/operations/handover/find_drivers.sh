# shellcheck shell=bash
# Sets $oned to its process, and $drivers to KIND:PID of each VM, transfer, datastore and
# marketplace driver that it runs.
oned=$(systemctl show -p MainPID --value opennebula.service)
# shellcheck disable=SC2034 # for the scripts that source this one
drivers=$([ "$oned" = 0 ] || { pgrep --list-full --parent "$oned" || true; } |
  sed -n -E 's,^([0-9]+) .*/mads/one_(vmm|tm|datastore|market)[_.].*,\2:\1,p')

# as_owner PID COMMAND...: run the command as the user who may open that process's files in /proc.
# That is oneadmin, or root if Ruby has a file capability, as on a miniONE.
as_owner() { runuser -u "$(stat -c %U "/proc/$1/fd")" -- "${@:2}"; }
