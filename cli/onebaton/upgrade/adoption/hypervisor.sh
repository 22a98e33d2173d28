# shellcheck shell=sh
# Runs on a hypervisor as oneadmin. Prints one line: "hypervisor", the address that it was reached
# at, whether it has KVM, its available memory in MiB, its device in the front-ends' subnet, the
# kind of that device, its VLAN tag, and whether libvirt's pool "default" is usable.
: "${subnet:?}"
PATH=$PATH:/usr/sbin:/sbin
export LC_ALL=C
ask() { virsh --quiet --connect qemu:///system "$@" 2>/dev/null </dev/null; }

ask uri >/dev/null || { echo "oneadmin cannot use libvirt there"; exit 1; }
has_kvm=no pool=no kind=other vlan=''
if ask capabilities | grep -q "domain type='kvm'"; then has_kvm=yes; fi
if ask pool-list --name --type dir,fs,netfs | tr -d ' ' | grep -qx default; then pool=yes; fi
device=$(ip -o -4 address show to "$subnet" | awk '{ print $2; exit }')
if [ -d "/sys/class/net/$device/bridge" ]; then
  kind=linux
elif sudo -n ovs-vsctl br-exists "$device" 2>/dev/null; then
  kind=openvswitch
elif bridge=$(sudo -n ovs-vsctl port-to-br "$device" 2>/dev/null); then
  # The host's address is on a port of the bridge, which may have a tag.
  vlan=$(sudo -n ovs-vsctl get port "$device" tag | tr -dc 0-9)
  kind=openvswitch device=$bridge
fi
address=$(echo "${SSH_CONNECTION:-}" | cut -d ' ' -f 3)
memory=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)
echo "hypervisor|$address|$has_kvm|$memory|$device|$kind|$vlan|$pool"
