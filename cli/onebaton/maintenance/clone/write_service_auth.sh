# shellcheck shell=bash
# Write the login files of the services beside oned. Reads one "NAME CONTENT" line per file.
umask 077
cd /var/lib/one/.one || exit
while read -r name content; do
  printf '%s\n' "$content" > "$name.new"
  chown oneadmin:oneadmin "$name.new"
  mv -f "$name.new" "$name"
done
