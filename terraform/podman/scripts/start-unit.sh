# shellcheck shell=sh
# Installs the systemd unit that runs a node on its host, and waits until it has started the node.
unit=onebaton-node-$NODE.service
own=/etc/onebaton/nodes/$NODE
storage=$(podman info --format '{{ .Store.GraphRoot }}')

cat >"/etc/systemd/system/$unit" <<UNIT
# onebaton.instance=$INSTANCE
[Unit]
Description=OpenNebula front-end $NODE
Wants=network-online.target
After=network-online.target remote-fs.target time-sync.target dbus.service
RequiresMountsFor=$storage
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/bash $own.sh run
ExecStopPost=/bin/bash $own.sh clean
SyslogIdentifier=${unit%.service}
KillMode=mixed
TimeoutStopSec=180
Restart=always
RestartSec=5
RestartPreventExitStatus=78

[Install]
WantedBy=multi-user.target
UNIT
# podman gives the container a scope of its own. Without an order, the host's shutdown stops that
# scope at once, and kills the node's database.
# shellcheck disable=SC2154 # create-node.sh sets it
order=/etc/systemd/system/libpod-$made.scope.d/onebaton.conf
mkdir -p "${own%/*}" "${order%/*}"
printf '# onebaton.instance=%s\n[Unit]\nBefore=%s\n' "$INSTANCE" "$unit" >"$order"
# The unit runs the host's bash. After an update of libc, needrestart would restart the nodes of all
# hosts in the same night. It may be installed later.
mkdir -p /etc/needrestart/conf.d
# shellcheck disable=SC2016 # Perl
echo '$nrconf{override_rc}{qr(^onebaton-node-)} = 0;' >/etc/needrestart/conf.d/onebaton.conf
rm -f "$own.replaced"
printf '%s\n' "$PROGRAM" >"$own.sh"
systemctl enable --quiet "$unit"
# The image, the container and the unit have to outlast a loss of power.
sync --file-system "$storage"
sync "$order" "$own.sh" "${own%/*}" "/etc/systemd/system/$unit" /etc/systemd/system/multi-user.target.wants
systemctl start "$unit"
until [ -e "$RUNTIME/started" ]; do
    if ! systemctl is-active --quiet "$unit"; then
        journalctl --identifier "${unit%.service}" --lines 5 --output cat >&2
        echo "$unit did not start on $HOST" >&2
        exit 1
    fi
    sleep 0.5
done
