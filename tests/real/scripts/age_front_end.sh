#!/bin/sh
# A local time zone, and FireEdge with a logo and a view of the operator's.
set -eu

ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime
echo Europe/Berlin >/etc/timezone

printf '\211PNG\r\n\032\n\0' >/usr/lib/one/fireedge/dist/client/assets/images/logos/own.png
cd /etc/one/fireedge/sunstone
install -d -g oneadmin -m 0750 support
install -g oneadmin -m 0640 user/vm-tab.yaml support/vm-tab.yaml
