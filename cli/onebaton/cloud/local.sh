# shellcheck shell=bash
# Check what the cloud needs on this front-end. Reads one kind and its fields per line. Prints one
# line per result: item, part, ok|fail|absent, detail. "absent" fails only if the old leader has it.
: "${database:?}"
source ../node/inspection/datastores.sh
source ../node/database/sqlite.sh

read_storage "$database" </dev/null 2>/dev/null || true
set -f
cd /
result() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "${4-}"; }
as_oneadmin() { timeout -k 1 $((10 * ${DEADLINE_FACTOR:-1})) runuser -u oneadmin -- "$@" </dev/null; }

check_datastore() {
  local item=datastore:$1 names
  if ! names=$(as_oneadmin find -H "$2" -mindepth 1 -maxdepth 1 ! -name '.*' -printf '%f\n' 2>/dev/null); then
    result "$item" "" absent "oneadmin cannot list $2"
    return
  fi
  if is_local_directory "$2"; then result "$item" .not-shared absent; fi
  # A front-end that is a hypervisor too keeps the disks of its VMs.
  names=$(grep -v -x -F -e "${resident_vms// /$'\n'}" <<< "$names" || true)
  [ -z "$names" ] || sed "s/.*/$item\t&\tok\t/" <<< "$names"
  if [ -n "$names" ] && as_oneadmin test -w "$2"; then
    result "$item" / ok
  else
    result "$item" / absent "oneadmin cannot write to $2"
  fi
}

# The words of a shell script that stand where a command does.
commands_in() {
  sed -E 's/(^|[ \t])#.*//' "$1" | sed -E 's/[|;&(`{]|\b(if|then|else|do|while|until|exec|sudo|xargs)\b/\n/g' |
    sed -n -E 's,^[ \t!]*(/?[A-Za-z][A-Za-z0-9_./+-]*)([ \t)].*)?$,\1,p' | sort -u | sed -n '1,300 p'
}
check_program() {
  if type -P -- "$2" >/dev/null; then result "$1" "$2" ok; else result "$1" "$2" "$3" "there is no $2"; fi
}
check_hook() {
  local item=hook:$1 path=${2%% *} interpreter words=() word
  [[ $path == /* ]] || path=/var/lib/one/remotes/hooks/$path
  if ! as_oneadmin test -f "$path" -a -x "$path"; then
    result "$item" "" fail "oneadmin cannot run $path"
    return
  fi
  result "$item" "" ok
  [ "$(head -c 2 "$path" | tr -d '\0')" = '#!' ] || return 0
  read -r -a words < <(head -n 1 "$path" | cut -c 3-) || true
  interpreter=${words[0]-}
  if [[ $interpreter == */env ]]; then
    for word in "${words[@]:1}"; do [[ $word == -* || $word == *=* ]] || { interpreter=$word; break; }; done
  fi
  check_program "$item" "$interpreter" fail
  if [[ $interpreter == *sh ]]; then
    for word in $(commands_in "$path"); do check_program "$item" "$word" absent; done
  fi
}

# Print host, port and hand-written group map of each server in ldap_auth.conf.
ldap_servers() {
  tr -d "\r'\"" < /etc/one/auth/ldap_auth.conf | awk '
    function flush() { if (host != "") print host, port, (generated == "false" ? map : "") }
    /^[^ \t#]/ { flush(); host = map = generated = ""; port = 389 }
    $1 == ":host:" { host = $2 } $1 == ":port:" { port = $2 }
    $1 == ":mapping_filename:" { map = $2 } $1 == ":mapping_generate:" { generated = $2 }
    END { flush() }'
}
check_ldap() {
  local said status=fail
  # The packaged file names localhost.
  [ "$1" != localhost ] || status=absent
  # shellcheck disable=SC2016 # expanded by the shell that runs it
  if said=$(timeout $((5 * ${DEADLINE_FACTOR:-1})) bash -c 'exec 3<>"/dev/tcp/$1/$2"' connect "$1" "$2" 2>&1); then
    result "ldap:$1" "$2" ok
  else
    said=${said%%$'\n'*}
    result "ldap:$1" "$2" $status "port $2: ${said:+${said##*: }}${said:+ }(no connection)"
  fi
  if [ -z "$3" ]; then return; fi
  if [ -e "/var/lib/one/$3" ]; then
    result "/var/lib/one/$3" "" ok
  else
    result "/var/lib/one/$3" "" $status "ldap_auth.conf names this group map"
  fi
}

while IFS=$'\t' read -r kind name value; do
  case $kind in
    datastore) check_datastore "$name" "$value" ;;
    hook) check_hook "$name" "$value" ;;
    server)
      if timeout $((5 * ${DEADLINE_FACTOR:-1})) getent hosts "$name" >/dev/null; then
        result "server:$name" "" ok
      else
        result "server:$name" "" fail "the name cannot be resolved"
      fi ;;
    unit)
      if systemctl is-failed --quiet -- "$name" || ! systemctl cat -- "$name" &>/dev/null; then
        result "unit:$name" "" fail "it has failed, or is not installed"
      else
        result "unit:$name" "" ok
      fi ;;
    interface)
      if [ -n "$(ip -o address show dev "$name" scope global 2>/dev/null)" ]; then
        result "interface:$name" "" ok
      else
        result "interface:$name" "" fail "it is missing, or has no address"
      fi ;;
  esac
done
if [ -e /etc/one/auth/ldap_auth.conf ]; then
  while read -r host port map; do check_ldap "$host" "$port" "$map"; done < <(ldap_servers | sort -u)
fi
