# shellcheck shell=bash disable=SC2154 # $runtime is a parameter of network.sh
# Functions that pass the host's mounts on to a node.
#
# A plain bind mount would keep a file system that the host has mounted again since. So the container
# gets an empty, read-only file system, and the host's directory is mounted on top of that. Such a
# mount propagates into the running container, and so does its removal.
: "${volumes?}"  # a line each: DIRECTORY:ACCESS:MOUNT_POINT of its file system; ACCESS is ro or rw

# The mounted file system of each volume, by its number.
passed=()

for_each_volume() {
  local directory access mount_point number=0
  while IFS=: read -r directory access mount_point; do
    [ -z "$directory" ] || "$1" </dev/null
    number=$((number + 1))
  done <<< "$volumes"
}

# Print what is mounted, without touching it: a file server that is down changes nothing here.
identify_mount() {
  findmnt -r -n -C -t noautofs -o MAJ:MIN,FSROOT,SOURCE -M "$mount_point" | tail -n 1 || true
}

# The final slash starts an automount, and needs no permission on the directory (root_squash).
is_available() { [ -d "$directory/" ] && [ -n "$(identify_mount)" ]; }

require_volume() { is_available || { echo "waiting for $directory on the mount $mount_point"; exit 1; }; }

create_placeholder() {
  mkdir -p "$runtime/volume$number" "$runtime/next"
  mount -t tmpfs -o ro,mode=0555,size=4k --make-shared onebaton "$runtime/volume$number"
}

bind_volume() {
  if [ "$access" = ro ]; then
    # Without the mounts below it, which would be writable.
    mount --bind -o ro --make-private "$directory" "$runtime/next"
  else
    # As a slave it follows the host's mounts below the directory, but never unmounts them.
    mount --rbind --make-rslave "$directory" "$runtime/next"
  fi
}

update_volume() {
  local found
  found=$(identify_mount)
  if [ -z "$found" ] && is_available; then found=$(identify_mount); fi
  [ "$found" != "${passed[number]-}" ] || return 0
  if [ -n "${passed[number]-}" ]; then
    umount --lazy --no-canonicalize "$runtime/volume$number" || return
    passed[number]=''
    echo "$directory was unmounted"
  fi
  [ -n "$found" ] || return 0
  bind_volume && mount --move "$runtime/next" "$runtime/volume$number" && passed[number]=$found
}

watch_volumes() {
  while :; do
    read -r -t 10 _ || [ $? -gt 128 ] || sleep 1
    for_each_volume update_volume || true
  done < <(findmnt --poll -r -n -o ACTION)
}
