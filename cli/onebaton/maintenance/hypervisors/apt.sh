# shellcheck shell=bash disable=SC2154 # the variables are those of packages.sh
# The part of packages.sh for Debian and Ubuntu.
source apt_sources.sh

# The upgrade itself repairs OpenNebula's packages, which an earlier attempt may have left unfinished.
apt_require_configured() {
  local names
  names=$(dpkg-query -W -f '${db:Status-Status} ${Package}\n' |
    awk '$1 ~ /^(half-|unpacked)/ && $2 !~ /^opennebula/ { printf " %s", $2 }')
  [ -z "$names" ] || fail dpkg-unfinished "\`dpkg --configure --pending\` has to finish:$names" ""
}

apt_list_offers() {
  apt-cache "${options[@]}" madison "${own[@]}" |
    awk '{ release = $3; sub(/^[0-9]+:/, "", release); sub(/-.*/, "", release); print $1, release, $1 "=" $3 }'
}

apt_list_dependents() {
  apt-get "${options[@]}" --simulate remove "$@" | awk '$1 == "Remv" { print $2 }'
}

apt_simulate() {
  local held name
  request=(--yes --allow-change-held-packages --no-auto-remove install "${selected[@]}" "${removed[@]/%/-}")
  apt-get "${options[@]}" --simulate "${request[@]}" | tee "$work/simulation" || return
  tr -d '()' < "$work/simulation" | awk '
    $1 == "Remv" { print "remove", $2 }
    $1 == "Inst" { if ($3 ~ /^\[/) print "upgrade", $2, $4; else print "install", $2, $3 }' > "$work/changes"
  mapfile -t held < <(apt-mark showhold)
  while read -r _ name _; do
    if is_among "$name" "${held[@]}" && ! is_among "$name" "${own[@]}"; then
      echo "apt would change $name, which is on hold"
      return 1
    fi
  done < "$work/changes"
}

apt_list_configuration() {
  dpkg-query -W -f '${Conffiles}\n' "$1" | awk 'NF == 2 { print "kept", "md5sum", $2, $1 }'
}

apt_unpack() {
  (cd "$work/cache" && apt-get "${options[@]}" download "$1=$2" && dpkg-deb --extract "$1"_*.deb "$work/new")
}

apt_install() {
  local held candidate status=0
  held=$(apt-mark showhold)
  # needrestart must not restart other services, such as the network, under running VMs.
  DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get "${options[@]}" -o DPkg::Lock::Timeout=600 \
    -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold \
    "${request[@]}" || status=$?
  xargs -r apt-mark hold <<< "$held" >/dev/null || true
  [ $status = 0 ] || exit $status
  candidate=$(apt-cache policy "${selected[0]%=*}" | awk '$1 == "Candidate:" { print $2 }' || true)
  if dpkg --compare-versions "$candidate" lt-nl "${selected[0]#*=}" 2>/dev/null; then
    mark warning "\`apt upgrade\` would downgrade to $candidate: remove that pin from /etc/apt/preferences.d"
  fi
}
