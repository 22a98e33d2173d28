#!/bin/sh
# Lets oneadmin run emulated virtual machines with libvirt in an unprivileged container.
set -eu

cat >>/etc/libvirt/qemu.conf <<'CONF'
user = "oneadmin"
group = "oneadmin"
dynamic_ownership = 0
remember_owner = 0
security_driver = "none"
namespaces = []
cgroup_controllers = []
max_core = 0
CONF
printf 'auth_unix_ro = "none"\nauth_unix_rw = "none"\n' >>/etc/libvirt/libvirtd.conf
usermod -aG libvirt,kvm oneadmin
install -d -o oneadmin -g oneadmin /var/lib/one/datastores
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
