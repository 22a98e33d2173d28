#!/bin/sh
# A node cannot create mount namespaces. systemd then skips most of a service's sandbox, but fails
# with 226/NAMESPACE at a bind mount. Read-only ones are removed: without a writable one, a service
# would write to another place.
set -eu

echo "## fitting services to a container"
grep -ls '^BindReadOnlyPaths=.' /lib/systemd/system/*.service /etc/systemd/system/*.service |
    while IFS= read -r file; do
        ! grep -q '^BindPaths=.' "$file" || continue
        mkdir -p "$file.d"
        printf '[Service]\nBindReadOnlyPaths=\n' >"$file.d/onebaton-container.conf"
    done
