#!/bin/sh
# The first process of a container that is a podman host: prepares it, then runs its arguments.
set -eu

# These would change the kernel, which belongs to the machine of the tests.
for unit in systemd-sysctl.service systemd-binfmt.service systemd-modules-load.service \
    proc-sys-fs-binfmt_misc.automount user@.service; do
    ln -sf /dev/null "/etc/systemd/system/$unit"
done
# With version 1 of control groups, podman covers this container's hierarchy with the machine's.
if findmnt -n -o FSROOT /sys/fs/cgroup/systemd | grep -qF ..; then
    umount --lazy /sys/fs/cgroup/systemd
fi
for hierarchy in $(findmnt -l -n -t cgroup,cgroup2 -o TARGET); do
    mount -o remount,bind,rw "$hierarchy"
done
# As on a server: shared mounts, no forwarding, and RHEL's strict reverse path filter.
mount --make-rshared /
sysctl -q -w net.ipv4.ip_forward=0 net.ipv4.conf.all.rp_filter=1

mkdir -p /etc/containers
cat >/etc/containers/containers.conf <<CONF
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=16384:16384"]
[engine]
cgroup_manager = "cgroupfs"
runtime = "runc"
CONF
exec "$@"
