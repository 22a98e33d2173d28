#!/bin/sh
# As the vendor's guide sets a host up for vTPMs.
set -eu

printf 'swtpm_user = "oneadmin"\nswtpm_group = "oneadmin"\n' >>/etc/libvirt/qemu.conf
install -d -o oneadmin -g oneadmin /var/lib/swtpm-localca
