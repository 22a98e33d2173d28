# shellcheck shell=bash
# Print the command lines of the transfer and datastore drivers' scripts that run on this front-end.
{ pgrep --list-full --full '^[^ ]*( [^ ]*)? /var/lib/one/remotes/(tm|datastore)/' || true; } | cut -c 1-1000
