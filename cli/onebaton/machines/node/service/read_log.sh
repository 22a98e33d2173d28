# shellcheck shell=bash
# Print this machine's offset from UTC, then lines of oned's log; read only.
: "${since:?}" "${lines:?}" "${pattern?}" "${follow:?}"
source ../inspection/read_conf.sh

cd /var/log/one || exit
date +%z
# With another LOG/SYSTEM than "file", oned writes to syslog or to its standard output.
system=$(section /etc/one/oned.conf LOG | sed -n -E 's/.*SYSTEM ?= ?"?([a-z]+).*/\L\1/Ip' | sed -n 1p)
if [ "${system:-file}" != file ]; then
  journal=(journalctl --quiet --no-pager --all --output short-unix --unit opennebula.service)
  [ "$follow" = no ] || exec "${journal[@]}" --follow --lines "${lines/+1/all}" --since "@$since"
  "${journal[@]}" --since "@$since" | { grep -aFe "$pattern" || true; } | tail -n "$lines"
  exit
fi
[ -e oned.log ] || { echo "there is no /var/log/one/oned.log" >&2; exit 1; }
[ "$follow" = no ] || exec tail -n "$lines" -F oned.log 2>/dev/null
files=(oned.log)
# logrotate begins a new file now and then, and may pack the old ones.
[ "$since" = 0 ] || mapfile -t files < <(
  find . -maxdepth 1 -name 'oned.log*' -newermt "@$since" -printf '%T@ %f\n' | sort -n | cut -d ' ' -f 2-)
[ ${#files[@]} -eq 0 ] || zcat -f "${files[@]}" | { grep -aFe "$pattern" || true; } | tail -n "$lines"
