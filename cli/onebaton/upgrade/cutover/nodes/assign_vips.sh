# shellcheck shell=bash
# Give the virtual IPs to a front-end without Raft, which runs no hook: now, and at each later start
# of oned, as in a rollback. That start also brings back the services that a cut-over stops.
: "${cidrs:?}"  # ADDRESS/PREFIX of each, separated by blanks
: "${is_routed:?}"  # 1 if the platform has checked that they are free, and routes them here
source ../../../machines/node/service/unit.sh

device_of() { ip -o -4 route show "$@" | sed -n -E '1 s/.* dev ([^ ]+).*/\1/p'; }

ip=$(command -v ip)
arping=$(command -v arping) || refuse arping-missing "arping is not installed" "Install iputils-arping or iputils."
commands='' services='' missing=()
for cidr in $cidrs; do
  address=${cidr%/*}
  held=$(vips=$address held_vips)
  if [ -n "$held" ]; then
    read -r device cidr <<< "$held"
  else
    device=$(device_of match "$address" scope link)
    if [ "$is_routed" = 1 ]; then
      # An Elastic IP is in no local network. A VPC answers ARP itself, so a probe proves nothing.
      device=${device:-$(device_of default)}
    fi
    [ -n "$device" ] || refuse vip-without-interface "no interface is in the network of the virtual IP $address" \
      "Choose an address in this machine's subnet for zone.vip."
    [ "$is_routed" = 1 ] || "$arping" -q -D -c 2 -w 3 -I "$device" "$address" ||
      refuse vip-in-use "another machine has the virtual IP $address" "Choose a free address for zone.vip."
    missing+=("$cidr dev $device")
  fi
  commands+="ExecStart=$ip address replace $cidr dev $device"$'\n'
  commands+="ExecStart=-$arping -q -c 1 -U -I $device $address"$'\n'
done
for service in opennebula-{flow,gate,form,ks}.service; do
  if systemctl is-active --quiet "$service" || systemctl is-enabled --quiet "$service" 2>/dev/null
  then
    services+=" $service"
  fi
done

put() {
  cat > "$1.new"
  chmod 0644 "$1.new"
  sync "$1.new"
  mv -f "$1.new" "$1"
}
# A unit of its own: after an ExecStartPost, systemd would wait for ever for a process id in oned's
# lock file, which has none.
put "${own%/*}/onebaton-vip.service" <<UNIT
[Unit]
Description=Add the virtual IP of this OpenNebula front-end
After=$unit

[Service]
Type=oneshot
ExecStartPre=$(command -v systemctl) is-active --quiet $unit
# A hook manager that waits for oned asks twice a second. Clients come after it has subscribed.
ExecStartPre=$(command -v sleep) 0.6
$commands
UNIT
mkdir -p "$own.d"
printf '[Unit]\nWants=onebaton-vip.service%s\n' "$services" | put "$own.d/80-onebaton-vip.conf"
systemctl daemon-reload
for words in ${missing[@]+"${missing[@]}"}; do
  # shellcheck disable=SC2086 # several words
  ip address add $words
  announce "${words%%/*}"
done
