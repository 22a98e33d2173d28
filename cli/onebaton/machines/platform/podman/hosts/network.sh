# shellcheck shell=bash
# Functions for the network namespace of a node on a podman host. podman's own network back ends
# are not used: they would add firewall rules, and take the address without asking who has it.
: "${runtime:?}"  # a directory below /run
: "${links:?}"  # a line for each interface, with the fields that for_each_link reads
: "${gateway:?}"

inside() { nsenter --net="$runtime/net" "$@"; }

# $device is the host's bridge or interface, and $port the host's end of a veth pair.
for_each_link() {
  local name address mac kind device port vlan mtu
  while IFS='|' read -r name address mac kind device port vlan mtu; do
    "$1" </dev/null
  done <<< "$links"
}

create_namespace() {
  mkdir -p "$runtime"
  mount -t tmpfs -o mode=0700,size=1m --make-private onebaton "$runtime"
  touch "$runtime/net"
  unshare --net="$runtime/net" ip link set lo up
  # A new namespace inherits the host's settings.
  inside sysctl -q -w net.ipv4.conf.{all,default}.{rp_filter=0,proxy_arp=0} net.ipv4.ip_forward=0
  for_each_link create_link
}

# create_pair NAME MAC: a veth pair from $port to an interface in the namespace. A bridge takes the
# lowest MAC address and MTU of its ports; this one changes neither.
create_pair() {
  local size
  size=$(< "/sys/class/net/$device/mtu")
  ip link add "$port" address "fe:${mac#*:}" mtu "$size" type veth \
    peer name "${port}n" address "$2" mtu "$mtu" netns "$runtime/net"
  inside ip link set "${port}n" name "$1"
  sysctl -q -e -w "net.ipv6.conf.$port.disable_ipv6=1"
}

create_link() {
  # A clone's node. Its port stays down until it is behind the router (router.sh).
  if [ "$kind" = routed ]; then
    create_pair "$name" "$mac"
    inside ip link set "$name" up
    return
  fi
  if [ "$kind" = macvlan ]; then
    ip link add link "$device" name "${port}n" address "$mac" mtu "$mtu" netns "$runtime/net" \
      type macvlan mode bridge
    inside ip link set "${port}n" name "$name"
    # macvlan isolates a node from its host, so they get a private link. Its ends have the same MAC
    # address, and need no ARP. A second macvlan interface would answer ARP for the host's address.
    create_pair "host-$name" "fe:${mac#*:}"
    inside ip link set "host-$name" arp off up
    ip link set "$port" arp off
  else
    create_pair "$name" "$mac"
    attach_port
  fi
  ip link set "$port" up
  inside ip link set "$name" up
  # With the spanning tree protocol, a new port listens and learns first.
  for _ in $(seq 60); do
    grep -qsx '[12]' "/sys/class/net/$port/brport/state" || break
    sleep 1
  done
}

attach_port() {
  if [ "$kind" = openvswitch ]; then
    ovs-vsctl --timeout=10 --may-exist add-port "$device" "$port" ${vlan:+"tag=$vlan"}
  else
    ip link set "$port" master "$device"
    [ -n "$vlan" ] || return 0
    bridge vlan del dev "$port" vid 1-4094
    bridge vlan add dev "$port" vid "$vlan" pvid untagged
  fi
}

add_address() {
  inside ip address add "$address" dev "$name"
  [ "$name" != eth0 ] || inside ip route add default via "$gateway" dev eth0 onlink
  inside arping -q -c 2 -U -I "$name" "${address%/*}" &>/dev/null &
  disown
}

remove_link() {
  [ "$kind" != openvswitch ] || ovs-vsctl --timeout=10 --if-exists del-port "$port" || true
  inside ip link del "$name" 2>/dev/null || true
  ip link del "$port" 2>/dev/null || true
}

remove_namespace() {
  for_each_link remove_link
  if mountpoint -q "$runtime"; then
    # Otherwise the host's own mounts below a volume could be unmounted too.
    mount --make-rprivate "$runtime"
    umount --lazy "$runtime"
  fi
}
