# shellcheck shell=bash
# Print the configuration files that were changed after oned's start, other than by onebaton, which
# writes the file "cluster" last. Hooks need no restart.
cd / || exit
started=$(systemctl show -p InactiveExitTimestamp --value opennebula.service)
find etc/one var/lib/one/remotes -path var/lib/one/remotes/hooks -prune -o \
  -type f -newerct "${started:-@0}" -cnewer var/lib/onebaton/cluster -print
