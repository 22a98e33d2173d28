# shellcheck shell=bash
# Reboot once this login has ended. The marker is gone after the reboot, because /run is in memory.

touch /run/reboot-required
systemd-run --quiet --on-active=2 --timer-property=AccuracySec=1 systemctl reboot
