# shellcheck shell=bash
# Run the monitors of datastores as oned does, four at a time. Reads id, driver, volume group or "-",
# and the driver's input on each line. Prints id, part, ok|fail and the last line of an error.
: "${deadline_s:?}"
source ../../machines/node/access/oneadmin.sh

check() {
  local said status=ok
  said=$(as_driver "PATH=/usr/lib/one/sh/override:$PATH" timeout -k 1 "$deadline_s" \
    "/var/lib/one/remotes/$2/monitor" "$1" <<< "$4" 2>&1) && [[ $said == *TOTAL_MB* ]] || status=fail
  said=$(grep -v -e ERROR.MESSAGE -e '^\s*from ' <<< "$said" | tail -n 1) || true
  printf '%s\tmonitor\t%s\t%s\n' "$1" $status "${said:0:2000}"
  # Without its volume group, the monitor of LVM succeeds with the size of the local disk.
  [ "$3" != - ] || return 0
  timeout -k 1 "$deadline_s" vgdisplay "$3" &>/dev/null && status=ok || status=fail
  printf '%s\tvolume-group\t%s\t%s\n' "$1" $status "it lacks the volume group $3"
}

count=0
while read -r id driver group input; do
  check "$id" "$driver" "$group" "$input" </dev/null &
  [ $((++count % 4)) != 0 ] || wait
done
wait
