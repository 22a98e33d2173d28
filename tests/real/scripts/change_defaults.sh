#!/bin/sh
# Makes an image of a release with two new defaults, which onebaton knows nothing about.
set -eu

cd /etc/one
perl -0pi -e 's/^( +DISCARD *=) "unmap"/$1 "ignore"/m or die "no default for discarding\n"' \
    vmm_exec/vmm_exec_kvm.conf
perl -0pi -e 's/^(DEFAULT_DEVICE_PREFIX *=) "sd"/$1 "vd"/m or die "no default prefix\n"' oned.conf
