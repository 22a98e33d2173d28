# shellcheck shell=bash
# If another server has taken over from this one, users can change the disks there. So the node hides
# its own, and no VM boots them after the next failover.
#
# The supervisor runs this script. An image without one runs it every two seconds, whoever leads.
: "${vips:?}" "${port:?}"
source ../../machines/node/access/connect.sh
source directories.sh
source renames.sh

hide_all() {
  local rows
  cd "$1" || return
  rows=$(list_dated no '' | sed -n -E 's/^entry\t\.\t([^\t]*)\t[0-9]*\t([0-9]*)\t[0-9]*\t/\2\t\1\t/p')
  [ -z "$rows" ] || hide . <<< "$rows"
}
hide_directory() { as_oneadmin hide_all "$1"; }

# A boot creates this file too.
may_have_led=/run/onebaton-may-have-led
vip=${vips%% *}
held=$(ip -o address show to "$vip/32")
[ -z "$held" ] || : > $may_have_led
[[ -z $held && -e $may_have_led ]] || exit 0
# A planned change masks oned, and decides itself what is hidden. Unmasking removes the file.
[ ! -L /etc/systemd/system/opennebula.service ] || exit 0
# A hypervisor may still be sending a VM's files.
! pgrep -u oneadmin '^sshd' > /dev/null || exit 0
can_connect 3 "$vip" "$port" 2>/dev/null || exit 0
take_turn
# If this node was elected meanwhile, it has reached its own oned.
[[ -z $(ip -o address show to "$vip/32") && -e $may_have_led ]] || exit 0
for_each_directory hide_directory
rm $may_have_led
