#!/bin/sh
# Makes an image of a release with two new defaults, which onebaton knows nothing about.
set -eu

cd /etc/one
perl -0pi -e 's/^DISK\s*=\s*\[/DISK = [ DISCARD = "ignore",/m or die "no defaults for disks\n"' \
    vmm_exec/vmm_exec_kvm.conf
echo 'VM_RESTRICTED_ATTR = "PROJECT"' >>oned.conf
