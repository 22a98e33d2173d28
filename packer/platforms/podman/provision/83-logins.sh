#!/bin/sh
# A container inherits the login uid of the person who starts it, also through sudo and su, and may
# not change it. pam_loginuid would then refuse the sessions of sshd and cron.
set -eu

echo "## allowing logins in a container"
find /etc/pam.d -type f -exec \
    sed -i -E 's/^(session\s+)required(\s+pam_loginuid\.so)/\1optional\2/' {} +
