# shellcheck shell=bash
# Read the whole SQLite file. Prints the first values that MariaDB cannot store, as sqlite.rb does,
# and "corrupt" with the error if the file is.
: "${limit:?}"
source ../database/sqlite.sh

status=0
{ sqlite check 2>&1 || status=$?; [ $status = 0 ] || [ $status = 80 ]; } |
  sed -n -e 's/^onebaton-error.*\t/corrupt\t/p' -e "1,$limit { /^misfit/ p }" -e '/^ERROR/ w /dev/stderr'
