# shellcheck shell=bash
# Print the id of each spooler that runs on this machine.
find /run -maxdepth 1 -name 'onebaton-drivers-*' -printf '%f\n' | cut -d - -f 3-
