# shellcheck shell=bash
# Log in to another front-end as oneadmin. An empty address is this machine.
: "${address?}" "${ssh_port:?}"
host_keys=/var/lib/onebaton-cut/host-keys

ssh_options() {
  echo "-T -F /dev/null -p $ssh_port -o BatchMode=yes -o StrictHostKeyChecking=yes" \
    "-o HostKeyAlias=new-node -o UserKnownHostsFile=$host_keys"
}

# Run the script from standard input there.
ask() {
  local timeout_s=$((10 * ${DEADLINE_FACTOR:-1}))
  if [ -z "$address" ]; then bash -euo pipefail; return; fi
  # shellcheck disable=SC2046 # several words
  runuser -u oneadmin -- timeout "$timeout_s" ssh $(ssh_options) "oneadmin@$address" \
    bash -euo pipefail
}
