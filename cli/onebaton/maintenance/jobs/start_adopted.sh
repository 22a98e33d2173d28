# shellcheck shell=bash
# Start all jobs of an adopted machine again that stop_adopted.sh has stopped.
: "${mark:?}"
source timers.sh

shopt -s nullglob
{ grep -R -l -s -Z "^$mark" /etc/crontab /etc/cron.d /var/spool/cron || true; } |
  xargs -0 -r sed -i --follow-symlinks "s/^$mark//"
for script in /etc/cron.*/*.onebaton~; do
  [ -e "${script%.onebaton~}" ] || mv -- "$script" "${script%.onebaton~}"
done
for condition in /etc/systemd/system/*.timer.d/onebaton-moved.conf; do
  timer=$(basename "${condition%/*}" .d)
  rm "$condition"
  rmdir --ignore-fail-on-non-empty "${condition%/*}"
  systemctl daemon-reload
  if systemctl is-enabled --quiet -- "$timer"; then start_timers <<< "$timer"; fi
done
