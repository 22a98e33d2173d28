# shellcheck shell=bash
# Print each running domain's name, a tab, and the id and start time of its QEMU process.
# The processes are asked, so that this works while a failed upgrade keeps libvirt from starting.

for file in /run/libvirt/qemu/*.pid; do
  name=${file##*/}
  [ -e "${file%.pid}.xml" ] && pid=$(cat "$file") && status=$(cat "/proc/$pid/stat") || continue
  read -r -a fields <<< "${status##*) }"
  [ "${fields[0]}" = Z ] || printf '%s\t%s@%s\n' "${name%.pid}" "$pid" "${fields[19]}"
done 2>/dev/null
