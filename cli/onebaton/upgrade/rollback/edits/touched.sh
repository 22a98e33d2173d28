# shellcheck shell=bash
# On a new node: print the files that have changed since a time, of those below the paths on standard
# input and of the hooks' commands.
: "${since:?}" "${database:?}"
source ../../../machines/node/database/sql.sh

{
  cat
  sql "$database" -e "SELECT EXTRACTVALUE(body, '/HOOK/TEMPLATE/COMMAND') FROM hook_pool" </dev/null 2>/dev/null |
    cut -d ' ' -f 1 || true
} | while IFS= read -r path; do
  [[ $path != /* ]] || find "$path" -xdev \( -type f -o -type l \) -newerct "@$since" 2>/dev/null || true
done
