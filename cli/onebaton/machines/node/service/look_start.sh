# shellcheck shell=bash
# Print as key=value the unit's state, the sockets on the API's port, and whether the start failed.
: "${port:?}"
source unit.sh

systemctl show -p ActiveState,SubState,Result,Job "$unit"
echo "listening=$(ss -Hltn "sport = :$port" | wc -l)"
if has_given_up; then echo given_up=yes; fi
