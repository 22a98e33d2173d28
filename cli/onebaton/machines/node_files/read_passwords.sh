# shellcheck shell=bash
# Print this server's passwords and keys, each after its kind, to search other files for them.
shopt -s nullglob
for file in /var/lib/one/.one/*_{auth,key}; do
  [ ! -f "$file" ] || awk '{ print "login\t" $0 }' "$file"
done
awk 'toupper($0) ~ /PASSWD/ { print "setting\t" $0 }' /etc/one/oned.conf
