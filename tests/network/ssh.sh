#!/bin/sh
# First on the tests' PATH as ssh: asks the network guard before a new connection.
ssh=${TEST_NETWORK_SSH:-/usr/bin/ssh}
[ -n "${TEST_NETWORK_LOG:-}" ] || exec "$ssh" "$@"
for word; do
    # These use a master connection, which was checked.
    case $word in ControlMaster=no | -O) exec "$ssh" "$@" ;; esac
done
"$ssh" -G "$@" </dev/null 2>/dev/null |
    "$TEST_NETWORK_PYTHON" -ES "$TEST_NETWORK_SITE/guarded_ssh.py" || exit 255
exec "$ssh" "$@"
