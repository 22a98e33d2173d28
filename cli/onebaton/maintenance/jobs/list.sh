# shellcheck shell=bash
# Print the machine's scheduled jobs: table, script or timer; the package or "-"; the path or unit.
source ../../machines/node/inspection/packages.sh

list_files() {
  find -L /etc/crontab /etc/cron.d /var/spool/cron{,/crontabs} -maxdepth 1 -type f ! -name '.*' ! -name '*~' \
    -exec grep -q -E '^[[:blank:]]*-?[0-9*@]' {} \; -printf 'table\t%p\n'
  find -L /etc/cron.{hourly,daily,weekly,monthly,yearly} -maxdepth 1 -type f -executable ! -name '*~' \
    -printf 'script\t%p\n'
  find /etc/systemd/system -mindepth 2 -maxdepth 2 -name '*.timer' -printf 'timer\t%l\t%f\n'
}
# dpkg -S would read its database for each file.
if has_dpkg; then
  owned=$(cd /var/lib/dpkg/info && grep -H -E '^/etc/cron|\.timer$' -- *.list || true)
  package_of() { grep -F -e ".list:$1" -e ".list:${1#/usr}" -e ".list:/usr$1" <<< "$owned" |
    awk -F '[.]list:' -v name="${1##*/}" '{ sub(".*/", "", $2); sub(":.*", "", $1) } $2 == name && !n++ { print $1 }'; }
fi
{ list_files 2>/dev/null || true; } | sort -u | while IFS=$'\t' read -r kind path unit; do
  package=$(package_of "$path" 2>/dev/null) || package=
  printf '%s\t%s\t%s\n' "$kind" "${package:--}" "${unit:-$path}"
done
