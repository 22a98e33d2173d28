# shellcheck shell=bash
# Start these domains, one name a line, unless libvirt has started them by itself.
: "${names:?}"
export LIBVIRT_DEFAULT_URI=qemu:///system

systemctl is-system-running --wait >/dev/null || true
while IFS= read -r name; do
  # systemd starts a node in a container.
  [ ! -e "/etc/onebaton/nodes/$name.sh" ] || continue
  virsh start --domain "$name" </dev/null || [ "$(virsh domstate --domain "$name" </dev/null)" = running ]
done <<< "$names"
