# shellcheck shell=bash
# Print the state of the unit as key=value, the number of sockets on the API's port, and whether oned
# has given up its start.
: "${port:?}"
source unit.sh

systemctl show -p ActiveState,SubState,Result,Job "$unit"
echo "listening=$(ss -Hltn "sport = :$port" | wc -l)"
if has_given_up; then echo given_up=yes; fi
