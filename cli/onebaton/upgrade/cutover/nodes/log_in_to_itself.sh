# shellcheck shell=bash
# Check that oneadmin can log in to this machine at its address, as the drivers will. Its host keys
# are added to oneadmin's known_hosts first, which new nodes get a copy of.
: "${address:?}"
source ../../../machines/node/access/errors.sh

as_oneadmin() { runuser -u oneadmin -- env HOME=/var/lib/one "$@"; }
cd /
known=/var/lib/one/.ssh/known_hosts
if ! as_oneadmin ssh-keygen -q -F "$address" -f $known &>/dev/null; then
  awk -v address="$address" '{ print address, $1, $2 }' /etc/ssh/ssh_host_*_key.pub |
    as_oneadmin tee -a $known >/dev/null
fi
as_oneadmin ssh -n -o BatchMode=yes -o ControlPath=none -o ConnectTimeout=10 -- "$address" true ||
  refuse no-login-to-itself "oneadmin cannot log in to this machine at $address" \
    "Let sshd accept oneadmin from the front-ends' subnet, with the key in its authorized_keys."
