# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# The part of packages.sh for Debian and Ubuntu.

# The upgrade itself repairs OpenNebula's packages, which an earlier attempt may have left unfinished.
apt_require_configured() {
  local names
  names=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n' |
    awk '$1 ~ /^(half-|unpacked)/ && $2 !~ /^opennebula/ { printf " %s", $2 }')
  [ -z "$names" ] || fail dpkg-unfinished "\`dpkg --configure --pending\` has to finish:$names" ""
}

# Copy the host's sources, except one for the same address: apt refuses two keys for one source.
apt_copy_sources() {
  local file place
  place=$(sed -E 's,^[^]]*\] [a-z]+:/*([^ ]*[^ /]).*,\1,' "$work/source")
  install -d -m 0700 "$work/sources" "$work/logins"
  for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list; do
    [ ! -e "$file" ] || awk -v place="$place" '!index($0, place)' "$file"
  done | cat "$work/source" - > "$work/sources/all.list"
  for file in /etc/apt/sources.list.d/*.sources; do
    [ ! -e "$file" ] || awk -v RS= -v ORS='\n\n' -v place="$place" '!index($0, place)' "$file"
  done > "$work/sources/all.sources"
  cp /etc/apt/auth.conf.d/*.conf "$work/logins" 2>/dev/null || true
  mv "$work/login" "$work/logins/00-onebaton.conf"
}

apt_select() {
  local name version
  apt_copy_sources
  mkdir -p "$work/lists/partial" "$work/cache/archives/partial"
  find /var/lib/apt/lists -maxdepth 1 -type f -name '*_*' -exec cp -a -t "$work/lists" {} +
  # The first matching entry counts, so this one precedes a pin of the old release.
  printf 'Package: opennebula*\nPin: version %s-*\nPin-Priority: 999\n\n' "$release" > "$work/pins"
  cat /etc/apt/preferences >> "$work/pins" 2>/dev/null || true
  options=(-q -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$work/sources"
    -o "Dir::Etc::netrcparts=$work/logins" -o "Dir::Etc::Preferences=$work/pins"
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Acquire::Languages=none)
  # Another source may be broken. What counts is whether the packages can be installed.
  apt-get "${options[@]}" update 2>&1 | grep '^[EW]: .*\(fetch\|sign\|Release\|Malformed\)' || true
  selected=()
  for name in $(dpkg-query -W -f '${db:Status-Status} ${Package}\n' 'opennebula*' |
    awk '$1 !~ /^(not-installed|config-files)$/ { print $2 }'); do
    version=$(apt-cache "${options[@]}" madison "$name" |
      awk -v release="$release-" '!found && index($3 "-", release) == 1 { found = 1; print $3 }')
    if [ -n "$version" ]; then
      selected+=("$name=$version")
    else
      require_optional "$name"
    fi
  done
  options+=(--yes --allow-change-held-packages)
}

apt_simulate() {
  local name
  apt-get "${options[@]}" --simulate install "${selected[@]}" | tee "$work/simulation"
  while read -r action name _; do
    [ "$action" != Inst ] || mark package "$name"
    if [ "$action" = Remv ] && { is_required "$name" || [[ $name != opennebula* ]]; }; then
      fail apt-would-remove "apt would remove $name" ""
    fi
  done < "$work/simulation"
}

apt_install() {
  local held candidate status=0
  held=$(apt-mark showhold)
  # needrestart must not restart other services, such as the network, under running VMs.
  DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get "${options[@]}" -o DPkg::Lock::Timeout=600 \
    -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold \
    install "${selected[@]}" || status=$?
  xargs -r apt-mark hold <<< "$held" >/dev/null || true
  [ $status = 0 ] || exit $status
  candidate=$(apt-cache policy "${selected[0]%=*}" | awk '$1 == "Candidate:" { print $2 }' || true)
  if dpkg --compare-versions "$candidate" lt-nl "${selected[0]#*=}" 2>/dev/null; then
    mark warning "\`apt upgrade\` would downgrade to $candidate: remove that pin from /etc/apt/preferences.d"
  fi
}
