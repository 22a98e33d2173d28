# shellcheck shell=bash

# as_driver [NAME=VALUE]… COMMAND…: run a command as OpenNebula's drivers do, with an ssh agent.
as_driver() (
  # The drivers' own agent may hold keys with a passphrase. It runs only with oned.
  socket=$(sed -n 's/^SSH_AUTH_SOCK=\([^;]*\).*/\1/p' /run/one/ssh-agent.env 2>/dev/null || true)
  agent=(env "SSH_AUTH_SOCK=$socket")
  [ -S "$socket" ] || agent=(ssh-agent sh -c 'ssh-add </dev/null >/dev/null 2>&1; exec "$@"' sh)
  cd /
  runuser -u oneadmin -- env HOME=/var/lib/one "${agent[@]}" env "$@"
)
