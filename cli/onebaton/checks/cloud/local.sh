# shellcheck shell=bash
# Check what the cloud needs on this front-end. Reads one kind and its fields per line. Prints one
# line per result: item, part, ok|fail|absent, detail. "absent" fails only if the old leader has it.
: "${database:?}" "${port:?}"
source ../../machines/node/inspection/datastores.sh
source needs.sh
source ldap.sh
source ../../machines/node/database/sqlite.sh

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

# check_mount DIRECTORY ro|rw
check_mount() {
  local right owner
  owner="its owner has the uid $(stat -c '%u, its mode is %a' "$1" 2>/dev/null || echo unknown)"
  for right in x:enter w:write; do
    if as_oneadmin test "-${right%:*}" "$1"; then
      result "mount:$1" "${right#*:}" ok
    else
      result "mount:$1" "${right#*:}" absent "$owner, and oneadmin has the uid $(id -u oneadmin)"
    fi
    [ "$2" != ro ] || break
  done
}

check_hook() {
  local item=hook:$1 path
  path=$(locate_hook "$2")
  if as_oneadmin test -f "$path" -a -x "$path"; then
    result "$item" "" ok
    needs+=$(follow "$item" "$path" /var/lib/one)$'\n'
  else
    result "$item" "" fail "oneadmin cannot run $path"
  fi
}

load_drivers() {
  local program
  read -r -d '' program <<'RUBY' || true
source load_drivers.rb
RUBY
  command -v ruby >/dev/null || return 0
  timeout $((60 * ${DEADLINE_FACTOR:-1})) runuser -u oneadmin -- \
    env GEM_PATH=/usr/share/one/gems: ruby -W0 -e "$program" -- "$@" </dev/null
}

drivers=()
needs=$(follow_opennebula </dev/null)$'\n'
while IFS=$'\t' read -r kind name value; do
  case $kind in
    datastore) check_datastore "$name" "$value" ;;
    hook) check_hook "$name" "$value" ;;
    mount) check_mount "$name" "$value" ;;
    kept) needs+=$(follow_kept "$name")$'\n' ;;
    context) needs+=$(follow_context_file "$name" "$value")$'\n' ;;
    driver) drivers+=("$name") needs+=$(follow_driver "$name" </dev/null)$'\n' ;;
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
sed '/^$/ d' <<< "$needs" | judge_needs
[ ${#drivers[@]} = 0 ] || load_drivers "${drivers[@]}"
check_ldap_servers
