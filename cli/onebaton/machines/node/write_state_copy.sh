# shellcheck shell=bash
# Replace the copy of the state by the archive on standard input, if that is whole and newer.
: "${file:?}" "${size:?}" "${serial:?}"
source access/errors.sh

mkdir -p "${file%/*}"
umask 077
cat > "$file.new"
[ "$(stat -c %s "$file.new")" = "$size" ]
[ "$(tar -x -O -f "$file" serial 2>/dev/null || echo 0)" -lt "$serial" ] ||
  refuse state-outdated '{host} has a newer copy, from another control machine' 'Run `onebaton plan`, which takes it.'
sync "$file.new"
mv -f "$file.new" "$file"
