# shellcheck shell=bash
# Print the release of this front-end's drivers; then, for each host that has drivers, its id, their
# release, and its name. Left out are hosts that are offline (state 8), and clouds of other vendors,
# which `onehost sync` skips too.
: "${database:?}"
source ../database/sqlite.sh

tail -n 1 /var/lib/one/remotes/VERSION
sql "$database" -e "SELECT oid, EXTRACTVALUE(body, '/HOST/TEMPLATE/VERSION[1]'), name
  FROM host_pool WHERE state <> 8 AND EXTRACTVALUE(body, '/HOST/VM_MAD') <> 'vcenter'
  AND EXTRACTVALUE(body, '/HOST/TEMPLATE/PUBLIC_CLOUD') <> 'YES' ORDER BY oid"
