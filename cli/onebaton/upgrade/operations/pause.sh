# shellcheck shell=bash
# Suspend the scheduler, a service of its own before 7.0, which begins operations by itself. A timer
# undoes it if onebaton dies.
: "${limit_s:?}" "${resume:?}"

bash -c "$resume"
systemd-run --quiet --collect --unit onebaton-resume --on-active="$limit_s" \
  --timer-property=AccuracySec=1 bash -c "${resume//\$/\$\$}"
if systemctl is-active --quiet opennebula-scheduler.service; then
  systemctl kill --signal STOP opennebula-scheduler.service
fi
