# shellcheck shell=bash
# Give the virtual IPs to a front-end without Raft, which runs no hook: now, and at each later start
# of oned, as in a rollback. That start also brings back the services that a cut-over stops.
#
# Exits with 80 if that is refused, after a line each for the problem and its remedy.
: "${cidrs:?}"  # ADDRESS/PREFIX of each, separated by blanks
source ../node/unit.sh

refuse() { printf '%s\n' "$1" "$2" >&2; exit 80; }
ip=$(command -v ip)
arping=$(command -v arping) || refuse "arping is not installed" "Install iputils-arping or iputils."
commands='' services='' missing=()
for cidr in $cidrs; do
  address=${cidr%/*}
  held=$(vips=$address held_vips)
  if [ -n "$held" ]; then
    read -r device cidr <<< "$held"
  else
    device=$(ip -o -4 route show match "$address" scope link |
      sed -n -E '1 s/.* dev ([^ ]+).*/\1/p')
    [ -n "$device" ] || refuse "no interface is in the network of the virtual IP $address" \
      "Choose an address in this machine's subnet for zone.vip."
    "$arping" -q -D -c 2 -w 3 -I "$device" "$address" ||
      refuse "another machine has the virtual IP $address" "Choose a free address for zone.vip."
    missing+=("$cidr dev $device")
  fi
  commands+="ExecStartPost=-+$ip address replace $cidr dev $device"$'\n'
  commands+="ExecStartPost=-+$arping -q -c 1 -U -I $device $address"$'\n'
done
for service in opennebula-{flow,gate,form,ks}.service; do
  if systemctl is-active --quiet "$service"; then services+=" $service"; fi
done

file=$own.d/80-onebaton-vip.conf
mkdir -p "${file%/*}"
printf '[Unit]\nWants=%s\n[Service]\n%s' "$services" "$commands" > "$file.new"
chmod 0644 "$file.new"
sync "$file.new"
mv -f "$file.new" "$file"
systemctl daemon-reload
for words in ${missing[@]+"${missing[@]}"}; do
  # shellcheck disable=SC2086 # several words
  ip address add $words
  announce "${words%%/*}"
done
