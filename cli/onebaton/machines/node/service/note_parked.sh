# shellcheck shell=bash
# Note on disk since when the node's server is parked.
: "${at?}"  # in seconds since the epoch; empty if it is in service again
folder=/var/lib/onebaton
mkdir -p "$folder"
printf '%s\n' "$at" > "$folder/parked.new"
sync "$folder/parked.new"
mv -f "$folder/parked.new" "$folder/parked"
sync "$folder"
