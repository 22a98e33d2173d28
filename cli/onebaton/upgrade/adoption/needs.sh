# shellcheck shell=bash
# Print what the files on standard input, OpenNebula's settings and its objects refer to, as records of
# scan.sh: origin, file, kind, name, the path that provides it, its type (d or f), its size and its package.
# Only names that exist here are printed, and ports. It connects to nothing.
: "${database:?}"
source ../../machines/node/inspection/objects.sh
source ../../machines/node/inspection/needs.sh
source ../../machines/node/database/sqlite.sh

# A rollout looks these up again, and then needs an answer of the database.
follow_objects() {
  local path user name command
  { list_context_files "$database" 2>/dev/null || true; } | while IFS=$'\t' read -r path user; do
    follow_context_file "$path" "$user"
  done
  list_own_drivers | while IFS= read -r path; do follow_driver "$path" </dev/null; done
  { list_hooks "$database" 2>/dev/null || true; } | while IFS=$'\t' read -r name command; do
    path=$(locate_hook "$command")
    [ ! -f "$path" ] || follow "hook:$name" "$path" /var/lib/one </dev/null
  done
}

needs=$(while IFS= read -r path; do follow_kept "$path"; done; follow_opennebula; follow_objects)
found=$(awk -F '\t' '($5 == "ok" && $6 ~ /^\//) || $3 == "port"' <<< "$needs")

# dpkg -S would read its database for each path.
if has_dpkg; then
  names=$(cut -f 6 <<< "$found" | sort -u | sed '/^$/ d')
  owned=$(cd /var/lib/dpkg/info && { echo "$names"; xargs -d '\n' realpath -q <<< "$names" || true; } |
    sed 'p; s,^/usr/,/,' | grep -H -x -F -f /dev/stdin -- ./*.list || true)
  package_of() { [[ $owned$'\n' =~ ([^$'\n':/]+)(:[a-z0-9]+)?\.list:("$1"|"${1#/usr}")$'\n' ]] && echo "${BASH_REMATCH[1]}"; }
fi
print_place() {
  local package shape=f size=0
  package=$(package_of "$1" 2>/dev/null) || package=
  if [ -d "$1" ]; then shape=d; elif [ -n "$1" ]; then size=$(stat -L -c %s "$1" || echo 0); fi
  printf 'need\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\0' "$origin" "$file" "$kind" "$name" "$1" $shape "$size" "$package"
}
while IFS=$'\t' read -r origin file kind name _ place; do
  [ -n "$kind" ] || continue
  print_place "$place"
  if [ -L "$place" ]; then print_place "$(realpath "$place")"; fi
done <<< "$found"

# The files that log in with oned's password, which stays on this machine.
password=$(sed -n -E 's/^[^#]*PASSWD *= *"([^"]+)".*/\1/p' /etc/one/oned.conf | sed -n 1p)
{ cut -f 1,2 <<< "$needs"; awk -F '\t' '$6 ~ /\.cnf$/ { print $1 "\t" $6 }' <<< "$needs"; } | sort -u |
  while IFS=$'\t' read -r origin file; do
    [[ -n $password && -f $file ]] && grep -q -i -E 'mysql|mariadb|onedb|^\[client' "$file" || continue
    given=$(grep -o -i -E "((pass[a-z]*|pwd)[ =:]+| -p ?)[^ ]+" "$file" || true)
    [[ $given != *"$password"* ]] || kind=password name=oned print_place ''
  done
printf 'end\0'
