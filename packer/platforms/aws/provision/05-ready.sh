#!/bin/sh
# Wait for the source AMI's first boot, which also changes apt's files.
set -eu

echo "## waiting for the source AMI's first boot"
if command -v cloud-init >/dev/null; then
    timeout 300 cloud-init status --wait || true
fi
