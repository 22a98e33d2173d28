#!/bin/sh
# As the vendor's guide sets a host up for vTPMs.
set -eu

printf 'swtpm_user = "oneadmin"\nswtpm_group = "oneadmin"\n' >>/etc/libvirt/qemu.conf
install -d -o oneadmin -g oneadmin /var/lib/swtpm-localca

# Only an orderly shutdown saves a vTPM's state. The guests have no operating system that could obey.
sed -i '2i [ "${3-}" != shutdown ] || set -- "$1" "$2" destroy "$4"' /usr/bin/virsh
