#!/bin/sh
# Gives a machine its host key, and lets the owner of PUBLIC_KEY log in as root.
set -eu
: "${PUBLIC_KEY:?}"

install -d -m 0700 /root/.ssh
printf '%s\n' "$PUBLIC_KEY" >/root/.ssh/authorized_keys
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
# With version 1 of control groups, a login would wait for the end of the last user manager.
systemctl mask --runtime --quiet user@.service
systemctl reset-failed ssh.service
systemctl restart ssh.service
