# shellcheck shell=bash
# $marks has a directory for each operation that this oned, in this term, was told to repeat,
# and for each result that it was given.
# Another leader, or this one after a restart, has none of them in its drivers' queues.
: "${term:?}"

# shellcheck disable=SC2034 # for the scripts that source this one
marks=/run/onebaton-repeated/$(systemctl show -p InvocationID --value opennebula.service)-$term
