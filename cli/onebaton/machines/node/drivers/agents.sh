# shellcheck shell=bash
# On a front-end: install drivers on hypervisors and start their monitoring agents, as oned does
# (docs/opennebula.md, "A server without Raft").
source ../inspection/read_conf.sh

# attributes SECTION: print NAME<TAB>VALUE of each attribute of this section of monitord.conf.
attributes() {
  section /etc/one/monitord.conf "$1" | tr '\n' ' ' | sed 's/^[^[]*\[//; s/\].*//' | tr ',' '\n' |
    sed -n -E 's/^ *(\w+) ?= ?"?([^"]*[^" ])?"? *$/\U\1\E\t\2/p' | awk 1
}
network() { attributes NETWORK | awk -F '\t' -v name="$1" '$1 == name { print $2 }'; }
# setting NAME DEFAULT: a value of oned.conf.
setting() {
  local value
  value=$(section /etc/one/oned.conf "$1" | sed -n -E '1 s/^[^=]*= ?"?([^"]*)"?$/\1/p')
  echo "${value:-$2}"
}
element() { printf '<%s><![CDATA[%s]]></%s>' "$1" "$2" "$1"; }

# A release that has the drivers' directory in its code ignores the setting.
drivers=$(sed -n -E "s,^ *@remote_scripts_base_path *= *'(/[^']+)'.*,\1,p" /usr/lib/one/ruby/HostSyncManager.rb 2>/dev/null || true)
drivers=${drivers:-$(setting SCRIPTS_REMOTE_DIR /var/tmp/one)}
ssh_options=(-o BatchMode=yes -o ControlPath=none -o LogLevel=ERROR)
# The drivers' own ssh agent may hold keys with a passphrase.
ssh_agent=$(sed -n 's/^SSH_AUTH_SOCK=\([^;]*\).*/\1/p' /run/one/ssh-agent.env 2>/dev/null || true)

# as_oneadmin SECONDS COMMAND...
as_oneadmin() {
  runuser -u oneadmin -- env -C / "SSH_AUTH_SOCK=$ssh_agent" timeout $(($1 * ${DEADLINE_FACTOR:-1})) "${@:2}"
}

# copy_drivers SECONDS HOST [OPTION...]
# Files of two releases may have the same size and time, so their contents are compared.
copy_drivers() {
  local place=$2
  [[ $2 != *:* ]] || place="[$2]"
  as_oneadmin "$1" rsync --archive --copy-links --checksum --delete --compress "${@:3}" \
    --rsh "ssh ${ssh_options[*]}" -- /var/lib/one/remotes/ "$place:$drivers/" </dev/null
}

# remove_newer_rules SECONDS HOST
# Later releases lead the chain INPUT into a VM's security group too. This machine's drivers may not
# know that rule, and then fail to clean up after the VM (docs/opennebula.md, "Back to an older release").
remove_newer_rules() {
  local driver=/var/lib/one/remotes/vnm/security_groups_iptables.rb
  if [ ! -e $driver ] || grep -q -e '-D INPUT' $driver; then return 0; fi
  as_oneadmin "$1" ssh "${ssh_options[@]}" -- "$2" sh -e <<'REMOTE'
for tool in iptables ip6tables; do
  sudo -n $tool -w 5 -S INPUT | sed -n -E '/--physdev-in .* -j one-[0-9]+-[0-9]+-o$/ s/^-A/-D/p' |
    xargs -r -L 1 sudo -n $tool -w 5
done
REMOTE
}

# configure_agents ADDRESS: agents that are restarted afterwards report to this address.
configure_agents() {
  local key
  key=$(network PUBKEY)
  [ -z "$key" ] || key=$(< "$key")
  agent_settings="<NETWORK>$(element MONITOR_ADDRESS "$1"; element PORT "$(network PORT)"
    element PUBKEY "$key")</NETWORK><PROBES_PERIOD>$(attributes PROBES_PERIOD |
    while IFS=$'\t' read -r name value; do element "$name" "$value"; done)</PROBES_PERIOD>$(
    element DATASTORE_LOCATION "$(setting DATASTORE_LOCATION /var/lib/one//datastores)")"
}

# match_agent ID DRIVER: print pgrep's arguments for a host's agent, quoted for a remote shell.
# OpenNebula's script ends only an agent that was started for the host's present name.
match_agent() {
  local pattern="^[^ ]*ruby [^ ]*/monitord-client[.]rb $2 $1 "
  printf '%s' "-f ${pattern@Q}"
}

# stop_agent SECONDS ID DRIVER HOST
stop_agent() {
  as_oneadmin "$1" ssh -n "${ssh_options[@]}" -- "$4" "pkill -KILL $(match_agent "$2" "$3") || true"
}

# restart_agent SECONDS ID DRIVER HOST
# The pause makes the new agent's first report later than this second. A user's operation can end an
# agent during its start, which OpenNebula's script does not notice (docs/opennebula.md, "Hypervisors");
# it is then started again.
restart_agent() {
  local agent start
  agent=$(match_agent "$2" "$3")
  start=$(printf '%q ' "$drivers/im/run_monitord_client" "$3" "$2" "$4")
  as_oneadmin "$1" ssh "${ssh_options[@]}" -- "$4" "settings=\$(cat); for _ in 1 2 3; do
      pkill -KILL $agent; sleep 1; printf '%s\\n' \"\$settings\" | $start || exit
      if pgrep $agent >/dev/null; then break; fi
    done" \
    <<< "<MONITOR_CONFIGURATION>$agent_settings<HOST_ID>$2</HOST_ID></MONITOR_CONFIGURATION>"
}

# for_each_host FUNCTION: call it with each input line's ID<TAB>DRIVER<TAB>HOST, 100 at a time.
for_each_host() {
  local id driver host started=0
  while IFS=$'\t' read -r id driver host; do
    [ -n "$host" ] || continue
    "$1" "$id" "$driver" "$host" &
    [ $((++started % 100)) != 0 ] || wait
  done
  wait
}
