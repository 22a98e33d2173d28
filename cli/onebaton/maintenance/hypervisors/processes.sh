# shellcheck shell=bash
# Print each running domain's name, a tab, and the id and start time of its QEMU process.
# The processes are asked, so that this works while a failed upgrade keeps libvirt from starting.
# A node in a container counts as a domain: a reboot stops it too.

# show NAME PID_FILE
show() {
  pid=$(cat "$2") && status=$(cat "/proc/$pid/stat") || return 0
  read -r -a fields <<< "${status##*) }"
  [ "${fields[0]}" = Z ] || printf '%s\t%s@%s\n' "$1" "$pid" "${fields[19]}"
} 2>/dev/null

for file in /run/libvirt/qemu/*.pid; do
  name=${file##*/}
  [ ! -e "${file%.pid}.xml" ] || show "${name%.pid}" "$file"
done
for directory in /run/onebaton-nodes/*; do show "${directory##*/}" "$directory/pid"; done
