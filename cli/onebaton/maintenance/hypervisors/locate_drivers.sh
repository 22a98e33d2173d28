# shellcheck shell=bash
# On a front-end: print the release of its drivers, a tab, and their directory on the hosts.
source ../../machines/node/drivers/agents.sh

printf '%s\t%s\n' "$(tail -n 1 /var/lib/one/remotes/VERSION)" "$drivers"
