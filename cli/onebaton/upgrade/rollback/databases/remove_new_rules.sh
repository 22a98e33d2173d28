# shellcheck shell=bash
# On an old server: remove the rules that its drivers cannot remove from all hypervisors. Prints the
# name of each host on which that fails.
: "${database:?}"
source ../../../machines/node/drivers/agents.sh
source ../../../machines/node/database/sqlite.sh

remove() { remove_newer_rules 60 "$3" &>/dev/null || echo "$3"; }
hosts=$(sql "$database" -e "SELECT oid, 'any', name FROM host_pool
  WHERE state <> 8 AND EXTRACTVALUE(body, '/HOST/VM_MAD') IN ('kvm', 'qemu', 'lxc')")
for_each_host remove <<< "$hosts"
