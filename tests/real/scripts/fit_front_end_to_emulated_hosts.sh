#!/bin/sh
# Settings of a front-end whose hypervisors have no KVM, and share its processors.
set -eu

cd /etc/one
# The driver qemu runs a host's operations in parallel, as the driver kvm does. Tests hold over 15.
sed -i 's/"-t 15 -r 0 kvm"/"-t 40 -r 0 kvm -p"/' oned.conf
# At the default periods, the probes of two hypervisors keep half a processor busy.
sed -i -E 's/^( *STATE_VM *=) *[0-9]+/\1 30/; s/^( *MONITOR_VM *=) *[0-9]+/\1 120/' monitord.conf
# The agent reports a domain as running for three periods after its end, and oned ignores that for
# only 30 s.
sed -i 's/^:times_missing:.*/:times_missing: 0/' /var/lib/one/remotes/etc/im/*/probe_db.conf
# oned powers off a VM that a full report lacks, also one that has booted while a slow probe ran.
sed -i -E 's/^( *SYNC_STATE_VM *=) *[0-9]+/\1 86400/' monitord.conf
