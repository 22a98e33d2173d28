# shellcheck shell=bash
# Print the virtual machines that the database knows, and those that hypervisors run, one a line:
# "known<TAB>ID<TAB>DOMAIN<TAB>HOST<TAB>LCM_STATE" (HOST is empty if it should run nowhere),
# "runs<TAB>DOMAIN<TAB>HOST", and "asked<TAB>HOST" or "silent<TAB>HOST" for each hypervisor of libvirt.
# Also "persistent<TAB>ID<TAB>SOURCE<TAB>VMS" for images, and "disk" or "mac", a domain, and what it uses.
# "home<TAB>ID<TAB>HOST" is where the database has a VM's files, and "files<TAB>ID<TAB>HOST" where a
# directory of that VM is on a host's own disk.
: "${database:?}" "${answer_s:?}"
source ../database/sqlite.sh

# DEPLOY_ID is a UUID. OpenNebula's own domains are called one-ID, so only an imported VM needs it.
sql "$database" -e "SELECT 'known', oid,
  IF(EXTRACTVALUE(body, '/VM/TEMPLATE/IMPORTED') = 'YES', EXTRACTVALUE(body, '/VM/DEPLOY_ID'), ''), IF(state = 3,
  EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY[last()]/HOSTNAME'), ''), lcm_state
  FROM vm_pool WHERE state <> 6;
  SELECT 'home', oid, IF(state IN (3, 5, 8),
  EXTRACTVALUE(body, '/VM/HISTORY_RECORDS/HISTORY[last()]/HOSTNAME'), '') FROM vm_pool WHERE state <> 6;
  SELECT 'persistent', oid, EXTRACTVALUE(body, '/IMAGE/SOURCE'), EXTRACTVALUE(body, '/IMAGE/VMS/ID')
  FROM image_pool WHERE body LIKE '%<PERSISTENT>1<%'"
unshared=$(sql "$database" -e "SELECT EXTRACTVALUE(body, '/DATASTORE/BASE_PATH') FROM datastore_pool
  WHERE EXTRACTVALUE(body, '/DATASTORE/TYPE') = '1'
  AND EXTRACTVALUE(body, '/DATASTORE/TM_MAD') IN ('ssh', 'local')")

# list_directories HOST, on that hypervisor.
list_directories() {
  local datastore directory
  while IFS= read -r datastore; do
    for directory in ${datastore:+"$datastore"/[0-9]*}; do
      if compgen -G "$directory/disk.*" > /dev/null; then printf 'files\t%s\t%s\n' "${directory##*/}" "$1"; fi
    done
  done <<< "$unshared"
}

# On a hypervisor. A persistent file is reached through links, so each of them is printed.
list_devices() {
  local domain kind value virsh=(virsh --connect qemu:///system)
  for domain in $("${virsh[@]}" list --name </dev/null); do
    "${virsh[@]}" dumpxml "$domain" </dev/null |
      sed -n -E "s/.*<source .*\b(file|dev|name)='([^']+)'.*/disk \2/p; s/.*<mac address='([^']+)'.*/mac \1/p" |
      while read -r kind value; do
        printf '%s\t%s\t%s\n' "$kind" "$domain" "$value"
        for link in "$value" "${value%.snap/*}.snap"; do
          [ ! -L "$link" ] || printf 'disk\t%s\t%s\n' "$domain" "$(readlink "$link" | sed 's,//,/,g; s,\.snap$,,')"
        done
      done
  done
}

ask() {
  local domains domain
  if domains=$(runuser -u oneadmin -- timeout "$answer_s" ssh -n -o BatchMode=yes "$1" \
    'virsh --connect qemu:///system list --name && virsh --connect qemu:///system list --uuid' 2>/dev/null)
  then
    printf 'asked\t%s\n' "$1"
    while read -r domain; do
      if [ -n "$domain" ]; then printf 'runs\t%s\t%s\n' "$domain" "$1"; fi
    done <<< "$domains"
    # Line by line, so that the answers of several hosts do not mix.
    runuser -u oneadmin -- timeout $((4 * answer_s)) ssh -o BatchMode=yes "$1" bash 2>/dev/null \
      <<< "$(declare -p unshared; declare -f list_devices list_directories)
        list_directories $(printf %q "$1"); list_devices" | sed -u '' || printf 'silent\t%s\n' "$1"
  else
    printf 'silent\t%s\n' "$1"
  fi
}
# 32 at the same time.
asked=()
while read -r host; do
  ask "$host" </dev/null &
  asked+=($!)
  if [ ${#asked[@]} = 32 ]; then wait "${asked[@]}"; asked=(); fi
done < <(sql "$database" -e "SELECT name FROM host_pool WHERE state <> 8
  AND EXTRACTVALUE(body, '/HOST/VM_MAD') IN ('kvm', 'qemu')")
[ ${#asked[@]} = 0 ] || wait "${asked[@]}"
