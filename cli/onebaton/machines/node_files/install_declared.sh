# shellcheck shell=bash
# Keep the script on standard input for each boot, and run it now.
script=/var/lib/onebaton/declared.sh
unit=/etc/systemd/system/onebaton-declared.service
umask 022
mkdir -p "${script%/*}"
cat > $script.new
mv -f $script.new $script
if [ ! -e /etc/systemd/system/multi-user.target.wants/onebaton-declared.service ]; then
  cat > $unit <<UNIT
[Unit]
Description=Hosts, DNS, time servers and routes from cluster.yaml
Wants=network-online.target
After=network-online.target systemd-resolved.service
Before=remote-fs-pre.target opennebula.service
Wants=remote-fs-pre.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/bash -euo pipefail $script

[Install]
WantedBy=multi-user.target
UNIT
  systemctl enable --quiet --no-reload onebaton-declared.service
fi
bash -euo pipefail $script
