# shellcheck shell=bash
# Print this front-end's files, packages and settings. Changes nothing, prints no file contents,
# and skips datastores and other mounts.
#
# A record is its kind and its fields, separated by tabs and ended by a zero byte.
: "${roots:?}" "${pruned:?}"  # directories to search, and patterns to leave out; a line each
: "${most:?}"  # number of files
: "${database:?}" "${data:?}"  # the zone's, and directories with data of services
source ../../machines/node/inspection/packages.sh
source ../../machines/node/inspection/listening.sh
source ../../machines/node/inspection/datastores.sh
source ../../machines/node/database/sqlite.sh

read_storage "$database" 2>/dev/null || true
local_directories=$(local_datastores)
set -f
mapfile -t roots <<< "$roots"
records() { sed "s/^/$1\t/" | tr '\n' '\0'; }
# FireEdge has tens of thousands of files of Node.js modules.
without_modules() { sed '\,/usr/lib/one/.*/node_modules/, d'; }
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# On a node that onebaton created, only what is newer than this was added by hand.
born=/var/lib/onebaton/first-boot.done
is_new=(-true)
if [ -e $born ]; then is_new=(-cnewer "$born"); echo yes | records own; fi
is_recent() { [ -n "$(find "$@" -maxdepth 0 "${is_new[@]}" 2>/dev/null)" ]; }
owned="^($(IFS='|'; echo "${roots[*]}")|(/usr)?/lib/systemd/system)(/|\$)"

(. /etc/os-release; printf '%s\t%s\n' "${ID-}" "${VERSION_ID-}") | records system
echo "$HOSTNAME" | records hostname

# Packages: name, what it needs, recommends and provides, and its priority. Then their files.
if has_dpkg; then
  dpkg-query -W -f='${db:Status-Status}\t${Package}\t${Pre-Depends},${Depends}\t${Recommends}\t${Provides}\t${Priority}\n' |
    sed -n 's/^installed\t//p' | records package
  apt-mark showmanual | records manual &
  # Without apt's lists, the origin of a package is not known.
  if [ -n "$(find /var/lib/apt/lists -maxdepth 1 -name '*_dists_*_main_binary-*Packages*' -print -quit 2>/dev/null)" ]; then
    state=$(find /var/lib/dpkg/status /var/lib/apt/lists /etc/apt -type f -printf '%p %s %C@\n' | sha256sum | cut -c 1-64)
    if ! cp "$answers/$state" "$scratch/foreign" 2>/dev/null; then
      apt list '?installed?not(?origin("^(Debian|Ubuntu)"))' 2>/dev/null | sed -n 's,/.*,,p' > "$scratch/foreign"
      keep_answer "$state" "$scratch/foreign"
    fi
  fi
  wait
  [ ! -e "$scratch/foreign" ] || records third-party < "$scratch/foreign"
  cd /var/lib/dpkg/info || exit
  find . -name '*.list' "${is_new[@]}" -printf '%f\n' | sed -E 's/(:.*)?\.list$//' | records installed
  find . -name '*.list' -exec grep -H -E "$owned" {} + |
    sed -E 's,^\./([^:]+)(:[a-z0-9]+)?\.list:,\1\t,' | without_modules | records owned
  {
    dpkg-query -W -f='${Conffiles}\n' | awk 'NF > 1 { print $2 "\t" $1 }'
    find . -name '*.md5sums' -exec grep -h -E "^\w+  ($(IFS='|'; echo "${roots[*]#/}"))/" {} + | sed 's,  ,\t/,' || true
    sed -E 's/ +/\t/' /var/lib/ucf/hashfile 2>/dev/null || true
  } | without_modules | records packaged
  find /var/lib/systemd/deb-systemd-helper-enabled -mindepth 2 -type f -printf 'preset\t%f\0' 2>/dev/null || true
else
  rpm -qa --qf '%{NAME}\t[%{REQUIRENAME},]\t\t[%{PROVIDENAME},]\t\n' | records package
  rpm -qa --qf '[%{FILENAMES}\t%{=NAME}\t%{FILEDIGESTS}\n]' | grep -E "$owned" | without_modules > "$scratch/rpm" || true
  awk -F '\t' '{ print $2 "\t" $1 }' "$scratch/rpm" | records owned
  awk -F '\t' '{ print $3 "\t" $1 }' "$scratch/rpm" | records packaged
fi

# OpenNebula's programs and libraries are all compared here, wherever they are.
mapfile -t vendor < <(opennebula_packages)
printf '%s\n' "${vendor[@]}" | records vendor
packaged_digests "${vendor[@]}" | without_modules |
  sed -E '\,^\w+  /(etc|var|usr/share/(doc|man))/, d; /\.pyc$/ d' > "$scratch/programs"
# shellcheck disable=SC2016 # expanded by the shell that runs it
cut -d ' ' -f 3- "$scratch/programs" | tee "$scratch/paths" |
  xargs -r -d '\n' sh -c 'find "$@" -maxdepth 0 -type f $0 -print0' "${is_new[*]}" 2>/dev/null |
  xargs -0 -r "$(digest_program)" | grep -v -x -F -f "$scratch/programs" | cut -d ' ' -f 3- > "$scratch/patched" || true
records patched < "$scratch/patched"
grep -v -x -F -f "$scratch/patched" "$scratch/paths" > "$scratch/intact" || true

# Files. Only the links directly in the directory of the datastores are read.
prune=(-lname '/var/lib/onebaton-held/*')  # of maintenance/hypervisors/hold_drivers.sh
while IFS= read -r pattern; do prune+=(-o -path "$pattern"); done <<< "$pruned"
while IFS= read -r place; do
  [[ " ${roots[*]} " == *" $place "* ]] || prune+=(-o -path "$place")
done < <(findmnt -l -n -o TARGET)
search() {
  find -H "${roots[@]}" -xdev -mindepth 1 \( "${prune[@]}" \) -prune -o "$@" 2>/dev/null || true
}
entry=(-printf 'file\t%y\t%m\t%u:%g\t%s\t%p\0' -type l -printf 'target\t%l\0')
{
  find /var/lib/one/datastores -maxdepth 1 -type l "${is_new[@]}" "${entry[@]}" 2>/dev/null || true
  search \( -type f -o -type l -o -type d -name '*-enabled' \) "${is_new[@]}" "${entry[@]}"
} | sed -z -n "1,$most p"
# Contents are read only up to 1 MiB a file, and of 5000 files; /etc comes first.
search -type f -size -1025k "${is_new[@]}" -print0 | { grep -z -v -x -F -f "$scratch/intact" || true; } |
  sed -z -n '1,5000 p' > "$scratch/small"
xargs -0 -r "$(digest_program)" -z < "$scratch/small" > "$scratch/digests" 2>/dev/null || true
sed -z -E 's/^(\w+)  /digest\t\1\t/' "$scratch/digests"
: "${secret:?}"  # a pattern
xargs -0 -r grep -l -Z -i -E -e "$secret" < "$scratch/small" 2>/dev/null | sed -z 's/^/secret\t/' || true
xargs -0 -r grep -l -Z -e '^-----BEGIN CERTIFICATE-' < "$scratch/small" 2>/dev/null |
  grep -z -v -e /ca-certificates/ -e /ca-trust/ | sed -z 's/^/certificate\t/' || true
xargs -0 -r grep -l -Z -I -e '' < "$scratch/small" 2>/dev/null | sed -z 's/^/text\t/' || true
# A package's script may copy a file of its own into /etc.
if has_dpkg; then
  cut -z -c 1-32 "$scratch/digests" | tr '\0' '\n' > "$scratch/sums"
  find /var/lib/dpkg/info -name '*.md5sums' -exec cat {} + | grep -F -f "$scratch/sums" |
    cut -c 1-32 | sort -u | records template || true
fi
[ -e $born ] || search -type d -printf 'directory\t%p\0' | sed -z -n "1,$most p"

# Platform files whose content shows that an operator wrote them.
{
  grep -l -s -E '^[[:blank:]]*[^#[:blank:]]' /etc/hosts.allow /etc/hosts.deny || true
  grep -l -s -P '^(LANG|LC_\w+)="?(?!C\b|POSIX|en_US)\w' /etc/default/locale /etc/locale.conf || true
  grep -r -l -s -E '^[^#]*pam_(sss|ldap|krb5|winbind|radius|google|duo|faillock|pwquality)' /etc/pam.d || true
  grep -l -s -E '^(FIPS|FUTURE|LEGACY)' /etc/crypto-policies/config || true
} | records setting
[ -z "$local_directories" ] || records local <<< "$local_directories"
for directory in $data; do
  [ -z "$(find -H "$directory" -type f -size +0 -print -quit 2>/dev/null)" ] || echo "$directory"
done | records data

# A hypervisor's bridges for its VMs, and the files that name one.
if [ -n "$resident_vms" ] || [[ ${vendor[*]} == *opennebula-node* ]]; then
  echo yes | records hypervisor
  main=$(ip -4 route show default | sed -n -E '1 s/.* dev ([^ ]+).*/\1/p')
  ip -o -4 route show scope link | while read -r subnet _ device _; do
    [[ $device != "$main" && -d /sys/class/net/$device/bridge ]] || continue
    echo "$device" | records bridge
    xargs -0 -r grep -l -Z -w -F -e "$device" -e "$subnet" < "$scratch/small" 2>/dev/null |
      sed -z 's/^/bound\t/' || true
  done
fi

find /etc/systemd/system -mindepth 2 -maxdepth 2 -type l \( -path '*.wants/*' -o -path '*.requires/*' \) \
  "${is_new[@]}" -printf '%f\n' | sort -u | records unit
listening | records port
if is_recent /etc/passwd; then
  awk -F : '$3 >= 1000 && $3 < 60000 { print $1 }' /etc/passwd | records user
fi

# Mounts, without the values of options that are secrets.
{ findmnt -r -n -s -o TARGET,FSTYPE,SOURCE,OPTIONS || true; findmnt -r -n -o TARGET,FSTYPE,SOURCE,OPTIONS; } |
  sed -E 's/([ ,](pass|password2?|secret)=)[^,]*/\1/g' | tr ' ' '\t' | records mount
is_recent /etc/fstab || { findmnt -r -n -s -o TARGET || true; } | records image-mount

# A container's runtime writes these two files again at each start, before systemd runs.
is_edited() {
  is_recent "$1" && ! { [ -e $born ] && mountpoint -q "$1" && [ ! "$1" -nt /run/systemd/container ]; }
}
if is_edited /etc/hosts; then sed -n -E 's/#.*//; s/[ \t\r]+/ /g; /[^ ]/ p' /etc/hosts | records hosts; fi
if [ ! -e $born ] || { [ ! -L /etc/resolv.conf ] && is_edited /etc/resolv.conf; }; then
  # The second file has the servers behind systemd-resolved's stub.
  cat /etc/resolv.conf /run/systemd/resolve/resolv.conf 2>/dev/null | tr -d '\r' |
    awk '$1 == "nameserver" { print "nameserver\t" $2 }
      $1 == "search" || $1 == "domain" { for (i = 2; i <= NF && $i !~ /^[#;]/; i++) print "search\t" $i }' |
    tr '\n' '\0' || true
fi
find /etc/chrony /etc/chrony.conf /etc/chrony.d /etc/ntp.conf /etc/ntpsec /etc/systemd/timesyncd.conf{,.d} \
  -type f \( -name '*.conf' -o -name '*.sources' \) "${is_new[@]}" -exec cat {} + 2>/dev/null |
  awk '$1 == "server" || $1 == "pool" { print $2 } sub(/^NTP=/, "") { for (i = 1; i <= NF; i++) print $i }' |
  records time-server || true
ip -o address show scope global | awk '{ print $2 "\t" $4 }' | records address
ip -4 route show | awk '$2 == "via" && $1 != "default" && !/proto (dhcp|bgp|ospf|bird|zebra)/ { print $1 "\t" $3 "\t" $5 }' |
  records route

if [ ! -e $born ]; then
  ip -4 route show default | sed -n -E 's/.* dev ([^ ]+).*/\1/p' | records uplink
  print_filter() { ! command -v "$2" >/dev/null || printf 'filter\t%s\t%s\0' "$1" "$("${@:2}" 2>/dev/null | base64 -w 0)"; }
  print_filter nft nft --json list ruleset
  for tool in iptables-nft iptables-legacy; do print_filter $tool $tool-save; done
  command -v iptables-nft-save >/dev/null || print_filter iptables-nft iptables-save
fi
if ! uses_sqlite; then
  account=$(section /etc/one/oned.conf DB | sed -n -E 's/.*USER ?= ?"?([^", ]+).*/\1/Ip')
  { sql "$database" 2>/dev/null | grep -v -x -F "database-user"$'\t'"${account:-oneadmin}" || true; } <<'SQL' | tr '\n' '\0'
source database.sql
SQL
fi
printf 'end\0'
