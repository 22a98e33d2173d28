# shellcheck shell=bash
# A client that may change the database. Refused if oned runs, unless that is a waiting server
# that is not admitted; it cannot be admitted before the client has ended.
: "${database:?}"
source ../service/unit.sh

if { exec 9< $waiting/lock; } 2>/dev/null; then flock --shared 9; fi
case $(waiting_state) in
  starting | ready) ;;
  *) require_no_oned;;
esac
sql --unbuffered "$database"
