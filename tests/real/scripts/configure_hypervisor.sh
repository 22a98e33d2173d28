#!/bin/sh
# Lets OpenNebula's drivers run emulated virtual machines in an unprivileged container.
set -eu

# Without CAP_SYS_ADMIN, libvirt cannot store a file's former owner.
echo 'remember_owner = 0' >>/etc/libvirt/qemu.conf
ln -sf qemu-system-x86_64 /usr/bin/qemu-kvm-one

# OpenNebula always asks for CPU shares, and libvirt refuses them without control groups.
dpkg-divert --rename --divert /usr/bin/virsh.real /usr/bin/virsh
cat >/usr/bin/virsh <<'WRAPPER'
#!/bin/sh
for argument; do
    case $argument in */deployment.*) sed -i '/<cputune>/,/<\/cputune>/d' "$argument" ;; esac
done
exec /usr/bin/virsh.real "$@"
WRAPPER
chmod 0755 /usr/bin/virsh

# Containers share their hardware's id, and libvirt migrates only between different ones.
echo 'host_uuid_source = "machine-id"' >>/etc/libvirt/libvirtd.conf
rm -f /var/lib/dbus/machine-id
: >/etc/machine-id
