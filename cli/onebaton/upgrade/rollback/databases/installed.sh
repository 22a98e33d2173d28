# shellcheck shell=bash
# Print this front-end's drivers and hooks, and the settings that it has of those on standard input
# (ID, FILE and PATTERN a line, with tabs).
: "${directories:?}"

while IFS=$'\t' read -r id file pattern; do
  if grep -q -s -i -E -e "$pattern" "$file"; then printf 'setting\t%s\n' "$id"; fi
done
cd /var/lib/one/remotes || exit
for directory in $directories; do
  [ ! -d "$directory" ] || find -H "$directory" -mindepth 1 -printf 'driver\t%p\n'
done
