# shellcheck shell=bash
# Replace a file by standard input, which is truncated if onebaton dies while sending it.
: "${file:?}" "${size:?}"

umask 077
cat > "$file.new"
[ "$(stat -c %s "$file.new")" = "$size" ]
sync "$file.new"
mv -f "$file.new" "$file"
