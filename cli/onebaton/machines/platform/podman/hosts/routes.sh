# shellcheck shell=bash disable=SC2154 # for_each_link sets the variables of a link
# Functions that keep a running node connected. Source network.sh too.

# SIDE is `command` for the host, or `inside` for the node.
# list_addresses SIDE DEVICE
list_addresses() { "$1" ip -o -4 address show dev "$2" | awk '{ sub("/.*", "", $4); printf "%s ", $4 }'; }

# set_routes SIDE DEVICE SOURCE ADDRESSES: route exactly these addresses through the device.
set_routes() {
  local one routed
  routed=$("$1" ip -4 route show dev "$2" | awk '{ printf "%s ", $1 }')
  for one in $routed; do [[ " $4" == *" $one "* ]] || "$1" ip route del "$one" dev "$2"; done
  for one in $4; do [[ " $routed" == *" $one "* ]] || "$1" ip route replace "$one" dev "$2" src "$3"; done
}

# With macvlan, each side reaches the other's present addresses through the private link: the virtual
# IP can be on the host, on the node, or on neither.
update_link() {
  local of_host of_node
  [ "$kind" != routed ] || return 0
  if [ "$kind" != macvlan ]; then
    [ -e "/sys/class/net/$port/master" ] || attach_port
    return
  fi
  of_host=$(list_addresses command "$device") && of_node=$(list_addresses inside "$name") || return
  # A host without an address there reaches the node through a router.
  set_routes command "$port" "${of_host%% *}" "${of_host:+$of_node}"
  set_routes inside "host-$name" "${address%/*}" "$of_host"
}

# A macvlan interface ends with the host's, e.g. when a bond is created again.
require_link() {
  [ -e "/proc/$pid/root/sys/class/net/$name" ] || { echo "$name is gone"; exit 1; }
}

watch_links() {
  while :; do
    for_each_link update_link || true
    read -r -t 10 _ || [ $? -gt 128 ] || sleep 1
    for_each_link require_link
  done < <(ip -o -4 monitor address & inside ip -o -4 monitor address)
}
