# shellcheck shell=bash
# Print the addresses and names of this machine, also those that only DNS has.
source ../access/own_names.sh

own_names
# shellcheck disable=SC2046 # several addresses
timeout $((5 * ${DEADLINE_FACTOR:-1})) getent hosts $(own_addresses) | awk '{ for (i = 2; i <= NF; i++) print $i }' || true
