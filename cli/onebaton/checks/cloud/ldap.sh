# shellcheck shell=bash
# Checks of the LDAP servers, for local.sh.
source ../../machines/node/access/connect.sh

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
  if said=$(can_connect $((5 * ${DEADLINE_FACTOR:-1})) "$1" "$2" 2>&1); then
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

check_ldap_servers() {
  local host number map program servers
  [ -e /etc/one/auth/ldap_auth.conf ] || return 0
  servers=$(ldap_servers | sort -u | while read -r host number map; do check_ldap "$host" "$number" "$map"; done)
  echo "$servers"
  [[ $servers == *$'\tok\t'* ]] || return 0
  read -r -d '' program <<'RUBY' || true
source ldap_bind.rb
RUBY
  as_oneadmin env GEM_PATH=/usr/share/one/gems: ruby -e "$program" "${DEADLINE_FACTOR:-1}" 2>/dev/null || true
}
