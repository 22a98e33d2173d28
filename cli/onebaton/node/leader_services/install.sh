# shellcheck shell=bash
# Install and start the unit that runs follow_leader.sh, unless it has this script already.
: "${follow_leader:?}"

script=/var/lib/onebaton/follow-leader
if [ "$(cat $script 2>/dev/null)" != "$follow_leader" ] || ! systemctl is-active --quiet onebaton-leader.service; then
  printf '%s\n' "$follow_leader" > $script.new
  mv -f $script.new $script
  install -m 0644 /dev/stdin /etc/systemd/system/onebaton-leader.service <<UNIT
[Unit]
Description=Start OpenNebula's services as soon as this node leads

[Service]
Environment=LC_ALL=C
ExecStart=/bin/bash --norc -euo pipefail $script
Restart=always
RestartSec=5

[Install]
WantedBy=multi-user.target
UNIT
  systemctl enable --quiet --no-reload onebaton-leader.service
  systemctl restart --no-block onebaton-leader.service
fi
