# shellcheck shell=bash
# Store the packed dump on standard input for root alone, if it is complete.
: "${path:?}"
source ../../../machines/node/access/errors.sh

umask 077
mkdir -p "${path%/*}"
part=$path.$$
trap 'rm -f "$part"' EXIT
cat > "$part"
[[ $(gzip -d < "$part" | tail -n 1) == '-- Dump completed'* ]] ||
  fail kept-dump-truncated "the dump is incomplete" "Check MariaDB on its source."
sync "$part"
mv -f "$part" "$path"
sync "${path%/*}"
