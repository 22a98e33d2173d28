# shellcheck shell=bash
# Print the command lines of the transfer and datastore drivers' scripts that run on this front-end.
source ../../machines/node/access/processes.sh

find_processes --list-full --full '^[^ ]*( [^ ]*)? /var/lib/one/remotes/(tm|datastore)/' | cut -c 1-1000
