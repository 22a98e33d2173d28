# shellcheck shell=bash
# On a hypervisor, for sh: print "knocked", and a letter for each ADDRESS:PORT: open, refused, filtered.
: "${places:?}" "${connect_s:?}"
source ../../machines/node/access/connect.sh

# A front-end is trusted by the others, so it shows nothing of their firewalls.
[ ! -e /usr/bin/oned ] || exit 0
states=$(for place in $places; do
  {
    said=$(can_connect "$connect_s" "${place%:*}" "${place##*:}" 2>&1) && said=open
    case $said in open) state=o ;; *refused*) state=r ;; *) state=f ;; esac
    echo "$place $state"
  } &
done; wait)
printf 'knocked '
for place in $places; do echo "$states" | awk -v place="$place" '$1 == place { printf "%s", $2 }'; done
