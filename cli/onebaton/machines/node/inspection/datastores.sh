# shellcheck shell=bash
# Functions for the zone's files on a front-end's own disk: datastores and marketplaces. Source
# sqlite.sh too, and call read_storage first.
source ../access/own_names.sh
source own_zone.sh

datastores=/var/lib/one/datastores
# Directories that the zone's templates place on this machine, besides those in $datastores.
placed=()
# If this machine is a hypervisor too, it stays one. It keeps the disks of its VMs, and the
# directories of datastores that it shares with the front-end only by being the same machine.
resident_vms='' staying=$'\n'
# The objects that work only while oned runs on that hypervisor, as host:ID and datastore:ID.
bound=()

is_loopback() { [[ $1 == localhost || $1 == localhost.* || $1 == 127.* || $1 == ::1 ]]; }

# read_storage DATABASE
read_storage() {
  local names query rows kind id place detail driver zone is_hypervisor=no
  names=$(own_names) zone=$(federated_zone_id)
  read -r -d '' query <<'SQL' || true
source storage.sql
SQL
  rows=$(sql "$1" <<< "SELECT 'host', oid, name, EXTRACTVALUE(body, '/HOST/VMS/ID'), '' FROM host_pool
    WHERE (name IN ('${names//$'\n'/\', \'}', 'localhost', '::1') OR name LIKE 'localhost.%' OR name LIKE '127.%')
    AND EXTRACTVALUE(body, '/HOST/VM_MAD') <> 'dummy'; $query") || return
  while IFS=$'\037' read -r kind id place detail driver; do
    place=${place//\/\//\/}
    if [ "$kind" = host ]; then
      is_hypervisor=yes resident_vms+=" $detail"
      if is_loopback "$place"; then bound+=("host:$id"); fi
    elif [[ $kind == marketplace && $driver != "${zone:-$driver}" ]]; then
      continue  # its last column is its zone
    elif [[ $place != /* ]] || ! is_bridged_here "$detail" "$names"; then
      continue
    elif [[ $is_hypervisor == yes && $driver =~ ^(shared|qcow2)$ ]] && is_own_disk "$place"; then
      staying+=${place%/}$'\n'
      if [ -z "$detail" ] || is_loopback "$detail"; then bound+=("datastore:$id"); fi
    elif [[ $place != "$datastores"/* && " ${placed[*]-} " != *" ${place%/} "* ]]; then
      placed+=("${place%/}")
    fi
  done <<< "${rows//$'\t'/$'\037'}"
}

# is_bridged_here BRIDGE_LIST NAMES: whether a driver with this list works on this machine.
is_bridged_here() {
  local bridge bridges
  read -r -a bridges <<< "$1"
  for bridge in "${bridges[@]:-localhost}"; do
    if is_loopback "$bridge" || [[ $'\n'$2$'\n' == *$'\n'$bridge$'\n'* ]]; then return 0; fi
  done
  return 1
}

own_kinds=(ext2 ext3 ext4 xfs btrfs zfs overlay)
# Whether a path, or its nearest existing parent, is on the machine's own disk. File systems of other
# kinds are shared storage, and so is a container's volume: a directory of its host. A node's own
# volume is not.
is_own_disk() {
  local path kind target root
  # With root_squash, root may see no more than the mount point. A final slash starts an automount.
  path=$(realpath -m -- "$1")
  while [ ! -d "$path/" ]; do path=${path%/*}; done
  read -r kind target root < <(findmnt -r -n -o FSTYPE,TARGET,FSROOT -T "${path:-/}" | tail -n 1) || return
  [[ " ${own_kinds[*]} " == *" $kind "* ]] || return 1
  [[ $target == / || $root == / || $root == */onebaton-files-*/_data ]] || ! is_container
}
# Each observation asks this for each datastore, and the file is quicker than the program.
is_container() { [ -e /run/systemd/container ] || systemd-detect-virt --container --quiet; }

# Whether the files of a directory have to follow the leader.
is_local_directory() { [[ $staying != *$'\n'$1$'\n'* ]] && is_own_disk "$1"; }

# find_local DIRECTORY EXPRESSION...: `find` among the files that new nodes would lack. Hidden files
# are the drivers' marks, such as .monitor.
find_local() {
  local own=(-false) kept=(-name '.*') word
  for word in "${own_kinds[@]}"; do own+=(-o -fstype "$word"); done
  for word in $resident_vms; do kept+=(-o -path "$1/$word"); done
  find -H "$1" -mindepth 1 \( ! \( "${own[@]}" \) -o "${kept[@]}" \) -prune -o "${@:2}" 2>/dev/null || true
}

# Print each directory that has such files, also behind a link.
local_datastores() {
  local directory
  for directory in "$datastores"/* ${placed[@]+"${placed[@]}"}; do
    if [ -d "$directory" ] && is_local_directory "$directory" &&
      [ -n "$(find_local "$directory" -type f -print -quit)" ]; then
      echo "$directory"
    fi
  done
}

# Print one path in these directories that oneadmin cannot read, if there is any.
find_unreadable() {
  local directory id kept
  local_datastores | while read -r directory; do
    kept=(-false)
    for id in $resident_vms; do kept+=(-o -path "$directory/$id"); done
    (cd / && runuser -u oneadmin -- find -H "$directory" \( "${kept[@]}" \) -prune -o \
      ! -type l ! -readable -print -quit 2>/dev/null) || true
  done | sed -n 1p
}

# Print an NFS export that holds such a directory, or a part of one.
find_export() {
  local directory path
  local_datastores | while read -r directory; do
    directory=$(realpath "$directory")
    while read -r path _; do
      if [[ $directory/ == "${path%/}"/* || $path == "$directory"/* ]]; then echo "$path"; fi
    done < <(cat /var/lib/nfs/etab 2>/dev/null || true)
  done | sed -n 1p
}
