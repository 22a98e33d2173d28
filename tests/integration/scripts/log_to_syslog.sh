#!/bin/bash
# Lets opennebula.service write two lines to the journal, as an oned does that logs to syslog.
set -eu

sed -i '1 i LOG = [ SYSTEM = "syslog", DEBUG_LEVEL = 3 ]' /etc/one/oned.conf
cat >/run/systemd/system/opennebula.service <<'UNIT'
[Service]
Type=oneshot
SyslogIdentifier=oned
ExecStart=sh -c "echo '[Z0][ONE][I]: it began'; echo '[Z0][ONE][E]: it failed'; sleep 1"
UNIT
systemctl daemon-reload
systemctl start opennebula.service
journalctl --sync
