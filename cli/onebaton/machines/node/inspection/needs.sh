# shellcheck shell=bash
# Functions that follow what the operator's units, jobs, hooks and settings refer to. They read those
# files, and never run one. Source sqlite.sh too.
source own_ports.sh

read -r -d '' find_needs <<'AWK' || true
source needs.awk
AWK
declare -A followed=()
listening_ports=" $({ ss -H -l -t -u -n | awk '{ sub(/.*:/, "", $5); print $5 }'; list_own_ports; } | xargs) "

# follow_kept PATH: the settings, units and crontabs at or below a baked or carried path.
follow_kept() {
  local file
  [[ $1 =~ ^(/etc|/var/spool/cron|/usr/local/etc|/usr/local/lib/systemd)(/|$) ]] || return 0
  while IFS= read -r -d '' file; do
    if is_in_use "$file"; then follow "$file" "$file" /root; fi </dev/null
  done < <(find "$1" -xdev -type f -print0 2>/dev/null)
}

is_in_use() {
  local name=${1##*/}
  case $1 in
    *~ | *.bak | *.old | *.orig | *.dpkg-* | *.rpm* | *.pem | *.crt | *.key | */README*) return 1 ;;
    /etc/*-available/*) [ -n "$(find -L "${1%-available/*}-enabled" -samefile "$1" 2>/dev/null)" ] ;;
    */systemd/system/*.service)
      [ ! -e "${1%.*}.timer" ] || name=${name%.*}.timer
      [ "$(systemctl is-enabled -- "$name" 2>/dev/null)" != disabled ] ;;
  esac
}

# OpenNebula's settings for the front-end; on a node, only the lines that its image lacks.
follow_opennebula() {
  local image=/usr/share/onebaton/configuration.tar.gz
  local files=(-type f \( -name '*.conf' -o -name '*.conf.onebaton-dist' \) ! -path '*/vmm_exec/*')
  local file lines
  lines=$(find /etc/one "${files[@]}" -exec grep -H -v '^[[:blank:]]*#' {} + 2>/dev/null |
    awk 'FILENAME == ARGV[1] { shipped[$0]; next } !(substr($0, index($0, ":") + 1) in shipped)' \
      <(tar -x -z -O -f $image etc/one 2>/dev/null || true) - || true)
  cut -d : -f 1 <<< "$lines" | uniq | while IFS= read -r file; do
    awk -v start="$file:" 'index($0, start) == 1 { print substr($0, length(start) + 1) }' <<< "$lines" |
      look_up_all /etc/one "${file%.onebaton-dist}" '' opennebula
  done || true
}

# locate_hook COMMAND: print the path of its program.
locate_hook() {
  local path=${1%% *}
  [[ $path == /* ]] || path=/var/lib/one/remotes/hooks/$path
  echo "$path"
}

# follow_context_file PATH OBJECT. It is data, and may be in any directory.
follow_context_file() {
  local origin=objects file=$2
  if [ -e "$1" ]; then print_need path "$1" ok "$1"; else print_need path "$1" absent; fi
}

# follow_driver PATH. Those of VMs, networks and monitoring run on the hypervisors.
follow_driver() { [[ $1 =~ ^/var/lib/one/remotes/(vmm|vnm|im)/ ]] || follow objects "$1" /var/lib/one; }

# follow ORIGIN FILE HOME. Prints a line for each reference, also of the scripts that FILE names:
# ORIGIN, the file, the kind, the name, ok or absent, and the path that provides it.
follow() {
  local origin=$1 file=$2 home=$3 first='' syntax=settings
  [[ -z ${followed[$origin$file]-} && ${#followed[@]} -lt 1000 && $file != *[$'\t\n']* ]] || return 0
  followed[$origin$file]=yes
  IFS= read -r -n 200 first < "$file" 2>/dev/null || true
  [[ $file != /etc/cron.*ly/* ]] || look_up program cron
  case $first:$file in
    $'\177ELF'*) list_libraries; return ;;
    *:/var/spool/cron/*)
      syntax=crontab home=$(getent passwd "${file##*/}" | cut -d : -f 6 || true)
      look_up user "${file##*/}" ;;
    *:/etc/crontab | *:/etc/cron.d/*) syntax=cron ;;
    *:*/systemd/system/*) syntax=unit ;;
    '#!'*python*:* | *.py) syntax=python ;;
    '#!'*ruby*:* | *.rb) syntax=ruby ;;
    '#!'*perl*:* | *.pl) syntax=perl ;;
    '#!'*sh*:* | *.sh) syntax=shell ;;
  esac
  look_up_all "$origin" "$file" "$home" $syntax < <(head -c 256K "$file" | grep -I '')
}

look_up_all() {
  local origin=$1 file=$2 home=$3 syntax=$4 interpreter=${4/python/python3} kind name modules=() found
  found=$(awk -v syntax="$syntax" -v home="$home" "$find_needs")
  while IFS=$'\t' read -r kind name; do
    case $kind in
      module) modules+=("$name") ;;
      home) home=$name ;;
      *) look_up "$kind" "$name" </dev/null ;;
    esac
    [ "$kind" != interpreter ] || interpreter=$name
  done <<< "$found"
  [ ${#modules[@]} = 0 ] || list_modules
}

print_need() { printf '%s\t%s\t%s\t%s\t%s\t%s\n' "$origin" "$file" "$1" "$2" "$3" "${4-}"; }
print_if() { if "${@:3}" &>/dev/null; then print_need "$1" "$2" ok; else print_need "$1" "$2" absent; fi; }
# The file's owner can replace it, or its interpreter.
as_owner() { (cd / && timeout $((20 * ${DEADLINE_FACTOR:-1})) runuser -u "$(stat -L -c %U "$file")" -- "$@" 2>/dev/null </dev/null) || true; }

look_up() {
  local place
  case $1 in
    path) look_up_path "$2" ;;
    program | interpreter)
      if place=$(type -P -- "$2" || { [ "$2" = cron ] && type -P crond; }); then
        print_need "$1" "$2" ok "$place"
        [ "$1" = interpreter ] || follow_script "$place"
      else
        print_need "$1" "$2" absent
      fi ;;
    port) print_if port "$2" test "${listening_ports/ $2 /}" != "$listening_ports" ;;
    user) print_if user "$2" getent passwd "$2" ;;
    group) print_if group "$2" getent group "$2" ;;
    database-user) print_if "$1" "$2" test -n "$(sql -e "SELECT 1 FROM mysql.user WHERE user = '$2'" 2>/dev/null)" ;;
    service | tls) print_need "$1" "$2" untried ;;
  esac
}

look_up_path() {
  case $1/ in
    /dev/* | /proc/* | /sys/* | /tmp/* | /var/tmp/* | /var/lock/* | /var/log/one/*) ;;
    /var/lib/one/datastores/* | /var/lib/one/vms/* | /var/lib/one/config/ | /run/one/* | /var/run/one/*) ;;
    /run/* | /var/run/*) print_if path "$1" test -S "$1" ;;
    *)
      if [ -e "$1" ]; then
        print_need path "$1" ok "$1"
        follow_script "$1"
      else
        print_need path "$1" absent
        # It may be a file that is yet to be written.
        [[ $1 == /*/* && $1 != */.* ]] || return 0
        if [ -d "${1%/*}" ]; then print_need path "${1%/*}" ok "${1%/*}"; else print_need path "${1%/*}" absent; fi
      fi ;;
  esac
}

# The programs of packages have what they need.
follow_script() {
  [[ -f $1 && (-x $1 || $1 =~ \.(sh|py|rb|pl|cnf|env)$) ]] || return 0
  [[ $1 =~ ^(/usr/local|/var/lib/one/remotes/hooks)/ || ! $1 =~ ^/(usr|s?bin|lib|snap|etc/init.d|var/lib/one/remotes)/ ]] || return 0
  follow "$origin" "$1" "$home"
}

print_libraries() {
  local name place
  while read -r name place; do
    if [ -n "$place" ]; then print_need library "$name" ok "$place"; else print_need library "$name" absent; fi
  done
}

list_libraries() { as_owner ldd "$file" | awk '$2 == "=>" { print $1, ($3 == "not" ? "" : $3) }' | print_libraries; }

# The interpreter searches for the modules, and loads none of them.
list_modules() {
  case ${interpreter##*/} in
    python3* | python) as_owner "$interpreter" -c 'import importlib.util, sys
sys.path[0] = sys.argv[1]
for name in sys.argv[2:]:
    spec = importlib.util.find_spec(name)
    print(name, spec and (spec.origin or "-") or "")' "${file%/*}" "${modules[@]}" ;;
    ruby*) as_owner env GEM_PATH=/usr/share/one/gems: "$interpreter" -I /usr/lib/one/ruby -e 'ARGV.each { |name|
      puts [name, Gem.find_files_from_load_path(name + Gem.suffix_pattern).find { |path| File.file?(path) } ||
        Gem.find_files(name).first || ($".include?(name + ".rb") ? "-" : "")].join(" ") }' "${modules[@]}" ;;
    perl*) as_owner "$interpreter" -l -e 'for $n (@ARGV) { print "$n ", (grep { -f } map { "$_/$n.pm" } @INC)[0] }' "${modules[@]}" ;;
  esac | print_libraries
}
