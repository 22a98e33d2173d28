# shellcheck shell=bash
# Print what a plan needs to know about a node, as key=value lines.
#
# This runs on every machine at each observation, so it starts few processes and queries twice.
: "${vips:?}" "${database:?}"
# SQL for the data directory and one key=value a row; and for the log position of the replica,
# which only a stand-by has.
: "${questions:?}" "${sqlite_questions:?}" "${replica_database:?}" "${position:?}"
source ../service/unit.sh
source secret_digest.sh
source ../leader_services/ports.sh
source datastores.sh
source supervision.sh
source ../database/sqlite.sh

note() {
  local content=
  { [ ! -e "$2" ] || content=$(< "$2"); } 2>/dev/null || content=
  echo "$1=${content//$'\n'/ }"
}
# list_services_at ADDRESS…: omit a service that listens only on other addresses, as a miniONE's
# OneGate does on its bridge. One that does not listen at all is listed, because it is down.
list_services_at() {
  list_service_ports | awk -v addresses="$* 0.0.0.0 * [::]" '
    BEGIN {
      split(addresses, listed, " ")
      for (i in listed) is_wanted[listed[i]] = 1
      while (("ss -Hltn" | getline) > 0) {
        port = address = $4; sub(/.*:/, "", port); sub(/:[0-9]+$/, "", address)
        listens[port] = 1
        if (address in is_wanted) answers[port] = 1
      }
    }
    !($2 in listens) || $2 in answers'
}
shown=$(systemctl show -p ActiveState,SubState,LoadState,UnitFileState "$unit")
echo "$shown"
if [[ $shown == *=deactivating* ]] && [ -z "$(oned_processes)" ]; then echo ended=yes; fi
printf 'waiting='; waiting_state; echo
if [ -e $waiting/outside ]; then echo outside=yes; fi
if is_outdated; then echo outdated=yes; fi
if retired; then echo retired=yes; else echo retired=no; fi
held='' lacking=''
for one in $vips; do
  if [ -n "$(ip -o address show to "$one/32")" ]; then held+=" $one"; else lacking+=" $one"; fi
done
echo "vips=$held"
echo "lacks_vips=$lacking"
if [ -n "$held" ]; then echo "services=$(list_services_at "$held" | paste -s -d ,)"; fi
print_supervision "$held"
echo "package=$({ dpkg-query -W -f='${db:Status-Status} ${source:Upstream-Version}' opennebula ||
  rpm -q --qf 'installed %{VERSION}' opennebula; } 2>/dev/null || true)"
echo "secrets=$(secret_digest)"
note cluster /var/lib/onebaton/cluster
note parked /var/lib/onebaton/parked
note known /var/lib/onebaton/known-servers
note next /var/lib/onebaton/known-servers.next
echo "config=$(section /etc/one/oned.conf 'FEDERATION|RAFT' | base64 -w 0)"
if uses_sqlite; then
  echo "size=$(stat -L -c %s $sqlite_file)"
  questions=$sqlite_questions
fi
said=$(sql <<< "$questions")
read -r blocks size < <(stat -f -c '%a %S' "${said%%$'\n'*}")
echo "free=$(( blocks * size ))"
echo "${said#*$'\n'}"
# A new node has no database yet, or half of one.
[[ $said != *position=* ]] || read_storage "$database" 2>/dev/null || true
directories=$(local_datastores)
echo "stores=${directories//$'\n'/$'\t'}"
echo "bound=${bound[*]-}"
if [ -s /var/lib/onebaton/ahead ]; then
  note ahead /var/lib/onebaton/ahead
  echo "warm=$(sql "$replica_database" -e "$position" 2>/dev/null | tr '\t' ' ' || true)"
fi
