# shellcheck shell=bash
# Install a unit that runs return.sh, even after a reboot. Reads the next leader's ssh host keys from
# stdin; prints "answered" if it is reachable.
: "${return_script:?}"
source ../../../machines/node/service/decision.sh
source ../../../machines/node/access/ask_new_node.sh

umask 022
# The script of an aborted run may still be running, and would remove the files of this one.
exec 9> /run/onebaton-safeguard.lock
flock 9
relieve
mkdir -p /var/lib/onebaton
install -d -m 0755 /var/lib/onebaton-cut
sed 's/^/new-node /' > /var/lib/onebaton-cut/host-keys
file=/etc/systemd/system/onebaton-return.service
cat > $file.$$ <<'UNIT'
[Unit]
Description=Start this OpenNebula server if an interrupted cut-over or rollback needs it
ConditionPathExists=/var/lib/onebaton/return
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/bash /var/lib/onebaton/return
Restart=on-failure
TimeoutStopSec=1

[Install]
WantedBy=multi-user.target
UNIT
mv -f $file.$$ $file
systemctl enable --quiet onebaton-return.service
echo "$return_script" > /var/lib/onebaton/return
sync /var/lib/onebaton/return /var/lib/onebaton /var/lib/onebaton-cut/host-keys \
  /var/lib/onebaton-cut "$file" "${file%/*}" "${file%/*}/multi-user.target.wants"
systemctl restart onebaton-return.service
flock --unlock 9
if ask <<< 'test -w /var/lib/onebaton-cut' 2>/dev/null; then echo answered; fi
