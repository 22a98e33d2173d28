# shellcheck shell=bash
# Apply the declared hosts, DNS, time servers and routes. Idempotent; runs at each boot, because
# platforms rewrite some of these files then.
: "${hosts?}" "${routes?}"  # a line each
: "${nameservers?}" "${search?}" "${time_servers?}"  # separated by blanks
umask 022

# put FILE: replace the content by standard input; fails if it was the same. It is written in place,
# because a container's /etc/hosts and /etc/resolv.conf are mount points.
put() {
  local text
  text=$(cat)
  [ "$text" != "$(cat "$1" 2>/dev/null)" ] || return 1
  mkdir -p "${1%/*}"
  echo "$text" > "$1"
}

{
  sed '/ # onebaton$/ d' /etc/hosts
  sed -n 's/..*/& # onebaton/p' <<< "$hosts"
} | put /etc/hosts || true

if [ -z "$nameservers$search" ]; then
  :
elif systemctl is-active --quiet systemd-resolved.service; then
  # With ~. these servers are asked for all names, before those that DHCP gave.
  if printf '[Resolve]\nDNS=%s\nDomains=%s\n' "$nameservers" "$search${nameservers:+ ~.}" |
    put /etc/systemd/resolved.conf.d/onebaton.conf; then
    systemctl restart systemd-resolved.service
  fi
else
  {
    sed "${nameservers:+/^nameserver /d;}${search:+/^search /d;/^domain /d}" /etc/resolv.conf || true
    for server in $nameservers; do echo "nameserver $server"; done
    [ -z "$search" ] || echo "search $search"
  } | put /etc/resolv.conf || true
fi

if [ -n "$time_servers" ] && [ -d /etc/chrony ]; then
  # shellcheck disable=SC2086 # a list of words
  if printf 'server %s iburst\n' $time_servers | put /etc/chrony/sources.d/onebaton.sources; then
    systemctl --no-block try-restart chrony.service || true
  fi
elif [ -n "$time_servers" ]; then
  if printf '[Time]\nNTP=%s\n' "$time_servers" | put /etc/systemd/timesyncd.conf.d/onebaton.conf; then
    systemctl --no-block try-restart systemd-timesyncd.service || true
  fi
fi

while read -r network _ gateway; do
  [ -z "$network" ] || ip route replace "$network" via "$gateway"
done <<< "$routes"
