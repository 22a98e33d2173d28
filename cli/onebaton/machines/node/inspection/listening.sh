# shellcheck shell=bash

# Print each listening TCP socket that is not on loopback: port, address and systemd unit ("-" if
# its process belongs to none), separated by tabs.
#
# The owner of each socket is asked for its process: in a container, root may not see those of others.
# A process with a capability, such as FireEdge, is seen only by one that has it too.
listening() {
  local like_fireedge=(--inh-caps +net_bind_service --ambient-caps +net_bind_service)
  setpriv "${like_fireedge[@]}" true 2>/dev/null || like_fireedge=(--)
  local uid gid address rest owner unit
  for uid in $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { print $8 }' | sort -u); do
    gid=$(id -g "$uid" 2>/dev/null) || gid=$uid
    while read -r _ _ _ address _ rest; do
      owner=0 unit=-
      if [[ " $rest" =~ \ uid:([0-9]+) ]]; then owner=${BASH_REMATCH[1]}; fi
      [ "$owner" = "$uid" ] || continue
      case $address in 127.* | '[::1]'* | '[::ffff:127.'* | *%lo:*) continue ;; esac
      # The consoles of VMs, on a front-end that is a hypervisor too.
      [[ $rest != *'(("qemu'* ]] || continue
      if [[ $rest =~ cgroup:[^\ ]*/([^/\ ]+\.(service|socket)) ]]; then
        unit=${BASH_REMATCH[1]}
      elif [[ $rest =~ pid=([0-9]+) ]]; then
        unit=$(grep -oE '[^/]+\.service' "/proc/${BASH_REMATCH[1]}/cgroup" 2>/dev/null | tail -n 1) || unit=-
      fi
      # A process that was started by hand, or by cron, stays in the unit of that service.
      if [[ $unit =~ ^(sshd?|crond?|user@.*)\.service$ && $rest != *'"sshd"'* ]]; then unit=-; fi
      # Its port follows from cluster.yaml.
      [ "$unit" != onebaton-supervisor.service ] || continue
      printf '%s\t%s\t%s\n' "${address##*:}" "${address%:*}" "$unit"
    done < <(setpriv --reuid "$uid" --regid "$gid" --clear-groups "${like_fireedge[@]}" ss -H -l -t -n -p -e)
  done
}
