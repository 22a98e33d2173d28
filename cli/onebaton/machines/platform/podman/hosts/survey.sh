# shellcheck shell=bash
# Print what a host offers to nodes, as key=value lines. Changes nothing.
: "${directories?}"  # of the volumes, a line each
: "${tools:?}" "${drivers:?}"
source ../../../node/inspection/datastores.sh

yes_or_no() { if "${@:2}" &>/dev/null; then echo "$1=yes"; else echo "$1=no"; fi; }
has() { command -v "$1" >/dev/null; }
has_drivers() { for place in $drivers; do [ ! -d "$place/im" ] || return 0; done; false; }
find_candidate() { apt-cache policy "$1" | sed -n -E 's/^ *Candidate: ([0-9]+:)?([0-9.]+).*/\2/p'; }
# print_space KEY PATH: the device and the free space of the nearest directory that exists.
print_space() {
  local path=$2
  while [ ! -e "${path:-/}" ]; do path=${path%/*}; done
  df -P -m "${path:-/}" | awk -v key="$1" 'END { print key "_device=" $1; print key "_mib=" $4 }'
}

echo "hostname=$HOSTNAME"
echo "architecture=$(uname -m)"
for manager in zypper dnf apt-get; do ! has $manager || echo "manager=$manager"; done
echo "missing=$(for tool in $tools; do has $tool || printf '%s ' $tool; done
  ! has arping || [[ $(arping -V 2>&1) == *iputils* ]] || echo arping)"
yes_or_no systemd test -d /run/systemd/system
yes_or_no namespaces unshare --net --mount ip link add one type veth peer name two
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  yes_or_no limits_memory grep -w memory /sys/fs/cgroup/cgroup.controllers
else
  yes_or_no limits_memory test -d /sys/fs/cgroup/memory
fi
awk '/^Mem(Total|Available):/ { print substr($1, 1, length($1) - 1) "=" int($2 / 1024) }' /proc/meminfo

storage=/var/lib/containers/storage
if has podman; then
  echo "podman=$(podman --version | awk '{ print $3 }')"
  if said=$(podman info --format '{{ .Store.GraphRoot }}' 2>&1); then
    storage=$(grep '^/' <<< "$said" | tail -n 1)
  else
    echo "podman_error=${said##*$'\n'}"
  fi
elif has apt-cache; then
  echo "offered=$(find_candidate podman)"
fi
if has crun; then
  echo "crun=$(crun --version | awk 'NR == 1 { print $3 }')"
elif ! has podman && has apt-cache; then
  echo "crun=$(find_candidate crun)"
fi
yes_or_no runc has runc
echo "storage=$storage"
print_space storage "$storage"
print_space temporary /var/tmp

yes_or_no selinux grep -x 1 /sys/fs/selinux/enforce
echo "booleans_off=$(getsebool -a 2>/dev/null | awk '$3 == "off" { printf "%s ", $1 }' || true)"
yes_or_no hypervisor has_drivers

# A hypervisor has an interface for each VM.
switches=" $(ovs-vsctl --timeout=5 list-br 2>/dev/null | xargs || true) "
for path in /sys/class/net/*/; do
  device=${path%/} && device=${device##*/}
  kind=macvlan filtering=0 master=
  [[ ! -e $path/tun_flags || $switches == *" $device "* ]] || continue
  { read -r mtu < "$path/mtu"; } 2>/dev/null || continue
  [ ! -d "$path/bridge" ] || kind=bridge
  [ ! -e "$path/bridge/vlan_filtering" ] || filtering=$(< "$path/bridge/vlan_filtering")
  [[ $switches != *" $device "* ]] || kind=openvswitch filtering=1
  [ ! -e "$path/master" ] || master=$(readlink "$path/master")
  echo "device:$device=$kind|$mtu|$filtering|${master##*/}"
done
ip -o -4 address show scope global | awk '{ print "address:" $4 "=" $2 }'

number=0
while IFS= read -r directory; do
  [ -n "$directory" ] || continue
  state=missing kind='' label='' mount_point=''
  # The final slash starts an automount, and needs no permission on the directory (root_squash).
  if said=$(LC_ALL=C timeout -s KILL $((10 * DEADLINE_FACTOR)) stat -c '%u|%g|%a|%U' "$directory/" 2>&1); then
    echo "owner:$number=$said"
    directory=$(realpath "$directory")
    mount_point=$(findmnt -l -n -o TARGET -T "$directory" | tail -n 1)
    kind=$(findmnt -l -n -o FSTYPE -T "$directory" | tail -n 1)
    label=$(stat -c %C "$directory" 2>/dev/null || true)
    if is_own_disk "$directory"; then state=local; else state=shared; fi
  elif [[ $said == *'Permission denied' ]]; then
    state=denied mount_point=$(realpath -m "$directory")
    while [ ! -d "$mount_point/" ]; do mount_point=${mount_point%/*}; done
  fi
  while IFS= read -r listed; do
    if [[ $directory/ == "${listed%/}"/* ]] && ! findmnt -M "$listed" >/dev/null; then
      state=unmounted mount_point=$listed
    fi
  done < <(findmnt -l -n -s -o TARGET 2>/dev/null || true)
  echo "volume:$((number++))=$state|$kind|$label|$mount_point"
done <<< "$directories"
