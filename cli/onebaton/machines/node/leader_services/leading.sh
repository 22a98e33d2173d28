# shellcheck shell=bash
# Functions that start the leader's services as soon as this machine leads. The vendor's hook starts
# them only after it has announced the virtual IP for 20 s (docs/opennebula.md, "The leader's services").
source ../service/unit.sh
source ../service/raft_status.sh

# Longer than the vendor's hook runs. Until it has ended, it does not stop the services either.
HOOK_S=30

# Print the units that a leader runs here: the enabled ones, and those that a drop-in starts.
list_leader_units() {
  local name
  for name in opennebula-{hem,flow,gate,form,ks}.service; do
    case $(systemctl is-enabled "$name" 2>/dev/null) in
      enabled*) echo "$name";;
      disabled)
        if [ "$name" = opennebula-hem.service ] ||
          grep -q -s "^Wants=.*$name" /etc/systemd/system/opennebula*.service.d/*.conf
        then
          echo "$name"
        fi;;
    esac
  done
}

watch_addresses() { exec {address_changes}< <(ip monitor address); }

# wait_for_address SECONDS: return earlier if an address of this machine changes.
wait_for_address() { read -r -t "$1" -u "$address_changes" _ || [ $? -gt 128 ]; }

# Whether this machine leads, and accepts writes: it has committed the log that it had at the first
# call. OneFlow resumes its services only once, when it starts.
has_committed() {
  local committed=''
  read_status
  [ "$role" != $solo ] || return 0
  [ "$role" = $leader ] || { inherited=''; return 1; }
  [ -n "${inherited-}" ] || read_number LOG_INDEX inherited
  read_number COMMIT committed
  [ "${committed:-0}" -ge "${inherited:-0}" ]
}

# wait_for_lead SECONDS: fail if this machine does not lead at the virtual IP by then.
wait_for_lead() {
  local deadline=$((SECONDS + $1))
  while [ $SECONDS -lt $deadline ]; do
    if [ -z "$(held_vips)" ]; then
      wait_for_address "$1" || exit
    elif has_committed; then
      inherited=''
      return 0
    else
      sleep 0.05
    fi
  done
  return 1
}

# If this machine loses the lead at once, its OneFlow would act beside that of the next leader.
stop_services_if_deposed() {
  local deadline=$((SECONDS + HOOK_S))
  while [ $SECONDS -lt $deadline ]; do
    read_status
    if [[ $role == "$follower" || $role == "$candidate" ]]; then
      kill_leader_services
      stop_leader_services
      return
    fi
    sleep 0.5
  done
}
