# shellcheck shell=bash
# Print the settings of an existing front-end for `onebaton adopt`, as key=value lines.
# Passwords stay on the machine.
: "${managed:?}"  # names of the statements of oned.conf that onebaton sets
: "${reached?}"  # the address that the operator named
source ../../machines/node/inspection/read_conf.sh
source ../../machines/node/database/sql.sh
source ../../machines/node/inspection/packages.sh
source ../../machines/node/inspection/topology.sh

coded() { echo "$1=$(base64 -w 0)"; }
no_login() { sed -E 's,//[^/ ]*@,//LOGIN@,g; s/^username *=.*/username=LOGIN/; /^password *=/ d'; }

system=$(. /etc/os-release; echo "${ID-} ${VERSION_ID-} ${VERSION_CODENAME-}")
echo "system=$system"
echo "virtualisation=$(systemd-detect-virt || true)"
statements /etc/one/oned.conf 1 | decided 1 "$managed" | cut -f 2- | coded config
section /etc/one/monitord.conf NETWORK | coded network
echo "packages=$(opennebula_packages 2>/dev/null | grep '^opennebula' | tr '\n' ' ' || true)"
if systemctl is-enabled --quiet opennebula-sunstone.service 2>/dev/null; then
  echo "sunstone_port=$(sed -n -E 's/^:port: *([0-9]+).*/\1/p' /etc/one/sunstone-server.conf | tail -n 1 || true)"
fi
echo "vm_logs=$(find /var/log/one /var/lib/one/vms -maxdepth 2 -regex '.*/[0-9]+\(/vm\)?\.log' 2>/dev/null | wc -l || true)"
echo "version=$({ dpkg-query -W -f='${source:Upstream-Version}' opennebula ||
  rpm -q --qf '%{VERSION}' opennebula; } 2>/dev/null || true)"
echo "addresses=$(ip -o -4 address show scope global | awk '{print $2 "," $4}' | tr '\n' ' ')"
echo "mtus=$(ip -o link show | awk '{ sub(/(@.*)?:$/, "", $2); printf "%s,%s ", $2, $5 }')"
# Processors, memory in MiB, and size and use in GiB of the local disks with OpenNebula's data.
echo "size=$(nproc) $(awk '$1 == "MemTotal:" { print int($2 / 1024) }' /proc/meminfo) $(
  { df --local -BG --output=source,size,used / /var/lib/mysql /var/lib/one 2>/dev/null || true; } |
    awk 'NR > 1 && !seen[$1]++ { size += $2; used += $3 } END { print size + 0, used + 0 }')"
echo "gateway=$(ip -4 route show default | awk '{print $3; exit}')"
echo "nameservers=$(awk '$1 == "nameserver" && $2 !~ /:|^127/ {print $2}' /etc/resolv.conf | tr '\n' ' ')"
echo "database_server=$({ mariadbd --version || mysqld --version; } 2>/dev/null | sed 's/.* Ver //' || true)"
find_shared_database
find_failover "$reached"
name=$(setting_of DB DB_NAME)
echo "charset=$(sql "${name:-opennebula}" -e 'SELECT @@character_set_database' 2>/dev/null || true)"
echo "logins=$(cat /etc/apt/auth.conf /etc/apt/auth.conf.d/*.conf 2>/dev/null | tr -s ' \t\n' '\n' |
  awk 'last == "machine" { printf "%s ", $0 } { last = $0 }' || true)"
for file in /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/yum.repos.d/*; do
  case "$file" in *.list|*.sources|*.repo) cat "$file" 2>/dev/null && echo;; esac || true
done | no_login | coded sources
echo "keys=$(ls /etc/apt/keyrings/*opennebula* /usr/share/keyrings/*opennebula* \
  /etc/apt/trusted.gpg.d/*opennebula* 2>/dev/null | tr '\n' ' ' || true)"
{ rpm -q --qf '%{NAME}-%{VERSION}-%{RELEASE} %{SUMMARY}\n' gpg-pubkey |
  awk 'tolower($0) ~ /opennebula/ { print $1 }' |
  xargs -r rpm -q --qf '%{DESCRIPTION}\n' || true; } 2>/dev/null | coded rpm_keys
