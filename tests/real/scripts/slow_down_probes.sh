#!/bin/sh
# Probes the VMs less often. At the default periods, two hypervisors keep half a processor busy.
set -eu

sed -i -E 's/^( *STATE_VM *=) *[0-9]+/\1 30/; s/^( *MONITOR_VM *=) *[0-9]+/\1 120/' /etc/one/monitord.conf
