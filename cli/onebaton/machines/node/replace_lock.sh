# shellcheck shell=bash
# Replace the zone's lock if it is as expected, and print what the file holds then.
# Standard input has two lines: the expected content, and the new one.
: "${file:?}"

IFS= read -r expected
IFS= read -r content
umask 077
exec 9> "$file.guard"
flock --wait 5 9
touch "$file"
if [ "$(< "$file")" = "$expected" ]; then
  printf %s "$content" > "$file.new"
  mv -f "$file.new" "$file"
fi
cat "$file"
