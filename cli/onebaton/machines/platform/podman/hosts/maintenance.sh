# shellcheck shell=bash
# Print what this host does by itself after an update, as key=value lines. Changes nothing.

is_scheduled() { systemctl is-enabled --quiet "$1" 2>/dev/null; }
read_apt() { apt-config dump --format '%v%n' "$1" 2>/dev/null | sed -n 1p || true; }

if command -v unattended-upgrade >/dev/null && is_scheduled apt-daily-upgrade.timer &&
  [[ ! $(read_apt APT::Periodic::Unattended-Upgrade) =~ ^0?$ ]] &&
  [[ $(read_apt Unattended-Upgrade::Automatic-Reboot) =~ ^([Tt]rue|yes|on|1)$ ]]
then
  echo "reboots=unattended-upgrades"
  echo "reboot_time=$(read_apt Unattended-Upgrade::Automatic-Reboot-Time)"
fi
if grep -q -s -E '^reboot *= *when-' /etc/dnf/automatic.conf; then
  for timer in dnf-automatic dnf-automatic-install dnf5-automatic; do
    if is_scheduled $timer.timer; then echo "reboots=dnf-automatic"; fi
  done
fi
# terraform/podman/scripts/start-unit.sh writes that exception.
if command -v needrestart >/dev/null && compgen -G '/etc/systemd/system/onebaton-node-*.service' >/dev/null &&
  ! grep -q -r -s '^[^#]*onebaton-node-' /etc/needrestart
then
  echo "restarts_nodes=yes"
fi
