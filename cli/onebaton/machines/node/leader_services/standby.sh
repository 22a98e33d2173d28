# shellcheck shell=bash
# What prepare.sh, keep_ready.sh and clean_up.sh have in common.
#
# The directory exists while the services stand by. Its files: those scripts, await_lead.rb, services
# (those that it holds), owners (the users for whom OneGate logs in ahead), started (all were started),
# loaded/NAME (a service has loaded its code), ready/NAME (it waits), and leads (they may continue).
source leading.sh
source ports.sh

# shellcheck disable=SC2034 # for the scripts that source this one
standby=/run/onebaton-services

# Print those of the leader's units that await_lead.rb can hold.
list_loadable() {
  local name
  for name in flow gate; do
    if [[ $1 == *-$name.service* ]] && grep -q -s 'CloudAuth\.new' "/usr/lib/one/one$name/one$name-server.rb"; then
      echo "opennebula-$name.service"
    fi
  done
}
