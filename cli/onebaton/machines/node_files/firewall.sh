# shellcheck shell=bash
# Load the nftables rules on standard input, now and at each boot.
rules=/var/lib/onebaton/firewall.nft
umask 022
mkdir -p "${rules%/*}"
cat > $rules.new
nft -f $rules.new
mv -f $rules.new $rules
cat > /etc/systemd/system/onebaton-firewall.service <<UNIT
[Unit]
Description=The firewall from cluster.yaml
DefaultDependencies=no
After=local-fs.target nftables.service
Before=sysinit.target network-pre.target
Wants=network-pre.target

[Service]
Type=oneshot
ExecStart=/usr/sbin/nft -f $rules

[Install]
WantedBy=sysinit.target nftables.service
UNIT
systemctl enable --quiet onebaton-firewall.service
